package format

import (
	"bufio"
	"bytes"
	"errors"
)

// byteOrderMark is what many Windows programs begin a file with. It says that the file is UTF-8, and is no part of the
// first key.
const byteOrderMark = "\uFEFF"

// readKeys takes every line as a key, as it stands, with an empty value.
func readKeys(in *bufio.Reader, o readOptions, emit func(Entry) error) error {
	head, _ := in.Peek(in.Buffered())
	if isUTF16(head) {
		return errors.New("the input is UTF-16, but --format keys does not convert encodings: save it as UTF-8")
	}
	if bytes.HasPrefix(head, []byte(byteOrderMark)) {
		_, _ = in.Discard(len(byteOrderMark)) // it was there a moment ago
	}
	return eachLine(in, o, func(line []byte) Entry {
		return Entry{Pair: Pair{Key: bytes.Clone(bytes.TrimSuffix(line, []byte("\r"))), Value: []byte{}}}
	}, emit)
}

// isUTF16 reports whether a text that begins like this has the byte-order mark of UTF-16, as PowerShell writes it. An
// ASCII character has a zero byte there; without one it may be a key of other bytes.
func isUTF16(head []byte) bool {
	line, _, _ := bytes.Cut(head, []byte("\n"))
	return (bytes.HasPrefix(line, []byte("\xff\xfe")) || bytes.HasPrefix(line, []byte("\xfe\xff"))) && bytes.IndexByte(line, 0) >= 0
}
