package plaintext

import (
	"errors"
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/encoding/unicode/utf32"
)

const sample = "näme\tvalue\n日本\t🙂 x\nlast\t1"

func encode(t *testing.T, e encoding.Encoding, text string) string {
	t.Helper()
	s, err := e.NewEncoder().String(text)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// forms returns a text as programs save it.
func forms(t *testing.T, text string) map[string]string {
	return map[string]string{
		"UTF-8":                          text,
		"UTF-8 with a mark":              "\uFEFF" + text,
		"UTF-16LE, Excel's Unicode text": encode(t, unicode.UTF16(unicode.LittleEndian, unicode.UseBOM), text),
		"UTF-16BE":                       encode(t, unicode.UTF16(unicode.BigEndian, unicode.UseBOM), text),
		"UTF-16LE without a mark":        encode(t, unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM), text),
		"UTF-16BE without a mark":        encode(t, unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM), text),
		"UTF-32LE":                       encode(t, utf32.UTF32(utf32.LittleEndian, utf32.UseBOM), text),
		"UTF-32BE":                       encode(t, utf32.UTF32(utf32.BigEndian, utf32.UseBOM), text),
	}
}

func TestDecode(t *testing.T) {
	for _, ends := range []string{"\n", "\r\n", "\r"} {
		for name, file := range forms(t, strings.ReplaceAll(sample, "\n", ends)) {
			got, err := Decode([]byte(file))
			if string(got) != sample || err != nil {
				t.Errorf("%s, lines end with %q: got %q, %v", name, ends, got, err)
			}
		}
	}
	for _, empty := range []string{"", "\uFEFF", "\xff\xfe"} {
		if got, err := Decode([]byte(empty)); len(got) != 0 || err != nil {
			t.Errorf("%q: got %q, %v, want nothing", empty, got, err)
		}
	}
}

// A stream is the same however it is cut, and keeps its line ends.
func TestReader(t *testing.T) {
	long := strings.Repeat(strings.ReplaceAll(sample, "\n", "\r\n")+"\r\n", 5000)
	for name, file := range forms(t, long) {
		for _, r := range []io.Reader{strings.NewReader(file), iotest.HalfReader(strings.NewReader(file)), iotest.DataErrReader(strings.NewReader(file))} {
			if got, err := io.ReadAll(NewReader(r)); string(got) != long || err != nil {
				t.Errorf("%s: got %d bytes, %v, want %d", name, len(got), err, len(long))
			}
		}
	}
	if got, err := io.ReadAll(NewReader(iotest.OneByteReader(strings.NewReader(sample)))); string(got) != sample || err != nil {
		t.Errorf("byte by byte: got %q, %v", got, err)
	}
	failed := errors.New("disk")
	if _, err := io.ReadAll(NewReader(iotest.ErrReader(failed))); !errors.Is(err, failed) {
		t.Errorf("got %v, want the error of the reader", err)
	}
}

// What sends a line now and then is not waited for: the first one can be read before there is a second.
func TestReaderDoesNotWait(t *testing.T) {
	in, out := io.Pipe()
	go io.WriteString(out, "k\tv\n")
	got := make([]byte, 4)
	if _, err := io.ReadFull(NewReader(in), got); string(got) != "k\tv\n" || err != nil {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestRefusedByName(t *testing.T) {
	for _, test := range []struct{ file, want string }{
		{"a\tb\r\nM\xfcller\tx\n", `line 2: the byte 0xfc is not valid UTF-8: in Windows-1252, which editors call ANSI, it is "ü"`},
		{"a\rb\rM\xfcller", `line 3: the byte 0xfc`},
		{strings.Repeat("x\r\n", 100000) + "\x81", `line 100001: the byte 0x81 is not valid UTF-8; save`},
		{"cut \xe2\x82", `line 1: the byte 0xe2 is not valid UTF-8`},
		{"\xff\xfea\x00\x00\xd8b\x00", "line 1: the file contains a character that is invalid"},
		{"\xff\xfea\x00b", "line 1: the file contains a character that is invalid"},
		{"a\nsome \x00 byte in a text", "line 2: found a NUL byte, so this is not a text file"},
		{"PK\x03\x04...", "save the sheet as CSV"},
		{"\x1f\x8b\x08", "compressed with gzip"},
		{"REDIS0011\xfa\x09redis-ver", "a Redis snapshot"},
	} {
		_, err := Decode([]byte(test.file))
		var e *Error
		if !errors.As(err, &e) || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%.20q: got %v, want %q", test.file, err, test.want)
		}
	}
}
