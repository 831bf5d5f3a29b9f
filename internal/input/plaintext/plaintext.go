package plaintext

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/encoding/unicode/utf32"
)

// Error is why a file cannot be read as text.
type Error struct {
	Line   int // where, from 1; 0 if it is about the file as a whole
	Reason string
}

func (e *Error) Error() string {
	if e.Line == 0 {
		return e.Reason
	}
	return fmt.Sprintf("line %d: %s", e.Line, e.Reason)
}

// Decode returns the text of a whole file: UTF-8 without a byte-order mark, its lines ended by LF. Its errors are
// *Error.
func Decode(file []byte) ([]byte, error) {
	text, err := io.ReadAll(NewReader(bytes.NewReader(file)))
	if err != nil {
		return nil, err
	}
	if bytes.IndexByte(text, '\r') < 0 {
		return text, nil
	}
	text = bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n"))
	return bytes.ReplaceAll(text, []byte("\r"), []byte("\n")), nil
}

// ReadFile returns the text of a file as Decode does, but refuses more than limit bytes, a whole number of MiB. Errors
// about the contents are *Error.
func ReadFile(name string, limit int64) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	tooLarge := &Error{Reason: fmt.Sprintf("the file is larger than the limit of %d MiB", limit>>20)}
	if info, err := f.Stat(); err == nil && info.Size() > limit {
		return nil, tooLarge
	}
	data, err := io.ReadAll(io.LimitReader(f, limit+1)) // a pipe has no size
	if err != nil {
		return nil, err
	}
	if int64(len(data)) > limit {
		return nil, tooLarge
	}
	return Decode(data)
}

// encodings are those that a file tells by its byte-order mark, the longer marks first.
var encodings = []struct {
	mark string
	text encoding.Encoding // nil: UTF-8
}{
	{"\xef\xbb\xbf", nil},
	{"\xff\xfe\x00\x00", utf32.UTF32(utf32.LittleEndian, utf32.IgnoreBOM)},
	{"\x00\x00\xfe\xff", utf32.UTF32(utf32.BigEndian, utf32.IgnoreBOM)},
	{"\xff\xfe", utf16LittleEndian},
	{"\xfe\xff", utf16BigEndian},
}

var (
	utf16LittleEndian = unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM)
	utf16BigEndian    = unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM)
)

// strangers are files that are no text, by how they begin, and what to do about it.
var strangers = []struct{ begin, reason string }{
	{"PK\x03\x04", "this is a workbook (.xlsx, .ods) or another zip archive, not text: save the sheet as CSV"},
	{"\xd0\xcf\x11\xe0", "this is an Excel 97-2003 workbook (.xls), not text: save the sheet as CSV"},
	{"\x1f\x8b", "this file is compressed with gzip: decompress it first"},
	{"\x28\xb5\x2f\xfd", "this file is compressed with zstd: decompress it first"},
	{"BZh91AY&SY", "this file is compressed with bzip2: decompress it first"},
	{"\xfd7zXZ", "this file is compressed with xz: decompress it first"},
	{"REDIS00", "this is a Redis snapshot (RDB), or an append-only file that begins with one: in Redis, run CONFIG SET aof-use-rdb-preamble no and BGREWRITEAOF, then import the new append-only file or directory"},
}

// detect tells the encoding by the beginning of a file, nil for UTF-8, and how long its byte-order mark is.
func detect(head []byte) (text encoding.Encoding, mark int, err error) {
	for _, s := range strangers {
		if bytes.HasPrefix(head, []byte(s.begin)) {
			return nil, 0, &Error{Reason: s.reason}
		}
	}
	for _, e := range encodings {
		if bytes.HasPrefix(head, []byte(e.mark)) {
			return e.text, len(e.mark), nil
		}
	}
	// UTF-16 without a mark: every character of ASCII has a zero byte, always on the same side.
	var zeros [2]int
	for i, b := range head {
		if b == 0 {
			zeros[i%2]++
		}
	}
	switch units := len(head) / 2; {
	case zeros[0] == 0 && zeros[1] > units/4:
		return utf16LittleEndian, 0, nil
	case zeros[1] == 0 && zeros[0] > units/4:
		return utf16BigEndian, 0, nil
	}
	return nil, 0, nil
}

// notUTF8 words what is wrong with the bytes at the beginning of b.
func notUTF8(b []byte) string {
	reason := fmt.Sprintf("the byte 0x%02x is not valid UTF-8", b[0])
	if r := charmap.Windows1252.DecodeByte(b[0]); r != utf8.RuneError && r > 0x9f {
		reason += fmt.Sprintf(`: in Windows-1252, which editors call ANSI, it is "%c"`, r)
	}
	return reason + "; save the file as UTF-8, or convert it (iconv -f WINDOWS-1252 -t UTF-8)"
}

// check returns what is wrong with a piece of text that begins on a line, nil if nothing is.
func check(text []byte, line int, decoded bool) error {
	at, reason := -1, ""
	switch {
	case !utf8.Valid(text):
		for rest := text; ; {
			r, size := utf8.DecodeRune(rest)
			if r == utf8.RuneError && size == 1 {
				at, reason = len(text)-len(rest), notUTF8(rest)
				break
			}
			rest = rest[size:]
		}
	case decoded:
		at, reason = bytes.Index(text, []byte(string(utf8.RuneError))), "the file contains a character that is invalid in the encoding that its byte-order mark declares"
	}
	if zero := bytes.IndexByte(text, 0); zero >= 0 && (at < 0 || zero < at) {
		at, reason = zero, "found a NUL byte, so this is not a text file"
	}
	if at < 0 {
		return nil
	}
	return &Error{Line: line + lineEnds(text[:at]), Reason: reason}
}

// lineEnds counts the line ends in a text: LF, CRLF or CR.
func lineEnds(text []byte) int {
	s := string(text)
	return strings.Count(s, "\n") + strings.Count(s, "\r") - strings.Count(s, "\r\n")
}
