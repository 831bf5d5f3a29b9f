// Package plaintext reads text files as editors and spreadsheets save them, especially on Windows: with a byte-order
// mark, in UTF-16, or with CRLF line endings. A file that identifies its encoding is decoded. A file that could be in
// any of several code pages is rejected, because a wrong guess would store the wrong text.
package plaintext
