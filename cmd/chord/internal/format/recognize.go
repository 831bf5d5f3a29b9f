package format

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"slices"

	"github.com/go-json-experiment/json/jsontext"
	"github.com/klauspost/compress/zstd"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/input/plaintext"
)

// headBytes of a file show what it is.
const headBytes = 64 << 10

// recognize returns the format of an input, and its contents decompressed and, for text formats, converted to UTF-8. A
// name other than Auto limits the choice to that format's variants. It reads no more of a stream than it needs, because
// the rest may take days to arrive.
func recognize(r io.Reader, name Name, stream bool) (*inputFormat, *bufio.Reader, error) {
	in, err := decompress(bufio.NewReaderSize(r, headBytes), stream)
	if err != nil {
		return nil, nil, err
	}
	head, err := peekHead(in, stream)
	if err != nil {
		return nil, nil, err
	}
	var last *inputFormat
	text, returned := false, false
	// finish returns a format with the contents as it wants them. In CSV a return may belong to a value.
	finish := func(f *inputFormat) (*inputFormat, *bufio.Reader, error) {
		if !returned || f.name == CSV {
			return f, in, nil
		}
		in = bufio.NewReaderSize(crReader{in}, headBytes)
		_, err := peekHead(in, stream)
		return f, in, err
	}
	for i := range inputFormats {
		f := &inputFormats[i]
		if name != Auto && name != f.name && (name != Redis || f.name != RDB) {
			continue
		}
		if !f.raw && !text {
			in = bufio.NewReaderSize(plaintext.NewReader(in), headBytes)
			if head, err = peekHead(in, stream); err != nil {
				return nil, nil, err
			}
			text, returned, head = true, endsWithReturns(head), withNewlines(head)
		}
		if f.is(head) {
			if name == Auto && slices.Contains([]Name{JSON, TSV, CSV}, f.name) {
				err = checkEncoded(f, head)
			}
			if err != nil {
				return nil, nil, err
			}
			return finish(f)
		}
		last = f
	}
	if name != Auto {
		return finish(last) // whose reader says what is wrong
	}
	if len(bytes.TrimSpace(head)) == 0 {
		return formatNamed(TSV), in, nil // there is nothing to read
	}
	return nil, nil, unrecognized(firstLine(head))
}

// unrecognized is the error for an input whose first line fits no format. A line that looks like a comment is not
// skipped, because it could also be a key whose tab is missing.
func unrecognized(line []byte) error {
	f := cli.Usagef("cannot detect the format from the first line, %s", QuoteKey(line))
	if text := bytes.TrimSpace(line); bytes.HasPrefix(text, []byte("#")) || bytes.HasPrefix(text, []byte("//")) {
		return f.WithHint("Comment lines are not supported. Remove the line.")
	}
	return f.WithHint(`Use {"key":...,"value":...} lines, KEY<TAB>VALUE lines, CSV, or a dump of Redis, memcached, ` +
		`etcd ("etcdctl get --prefix '' -w json") or Consul ("consul kv export"). ` +
		`For a plain list of keys, use "chord import --format keys".`)
}

func formatNamed(name Name) *inputFormat {
	for i := range inputFormats {
		if inputFormats[i].name == name {
			return &inputFormats[i]
		}
	}
	panic("chord: no input format " + string(name))
}

// decompress reads what gzip and zstd have packed, and everything else as it is.
func decompress(in *bufio.Reader, stream bool) (*bufio.Reader, error) {
	head, err := peekHead(in, stream)
	if err != nil {
		return nil, err
	}
	var unpacked io.Reader
	switch {
	case bytes.HasPrefix(head, []byte("\x1f\x8b")):
		unpacked, err = gzip.NewReader(in)
	case bytes.HasPrefix(head, []byte("\x28\xb5\x2f\xfd")):
		unpacked, err = zstd.NewReader(in, zstd.WithDecoderConcurrency(1)) // which needs no Close
	default:
		return in, nil
	}
	if err != nil {
		return nil, err
	}
	return bufio.NewReaderSize(unpacked, headBytes), nil
}

// endsWithReturns reports whether lines end with CR, as Excel for the Mac saves them. Between quotation marks there may
// be any line ends.
func endsWithReturns(head []byte) bool {
	quoted, seen := false, false // a line end between quotation marks
	for i, b := range head {
		switch {
		case b == '"':
			quoted = !quoted
		case b != '\r' && b != '\n':
		case !quoted:
			return b == '\r' && !bytes.HasPrefix(head[i:], []byte("\r\n"))
		default:
			seen = true
		}
	}
	// A quotation mark that is not closed is one of a text without rules.
	end := bytes.IndexAny(head, "\r\n")
	return seen && quoted && head[end] == '\r' && !bytes.HasPrefix(head[end:], []byte("\r\n"))
}

// withNewlines returns the beginning of a text as it is with LF where lines end with CR.
func withNewlines(head []byte) []byte {
	if endsWithReturns(head) {
		return bytes.ReplaceAll(head, []byte("\r"), []byte("\n"))
	}
	return head
}

// crReader reads text whose lines end with CR, as Excel for the Mac saves it, as if they ended with LF.
type crReader struct{ r io.Reader }

func (r crReader) Read(p []byte) (int, error) {
	n, err := r.r.Read(p)
	for i, b := range p[:n] {
		if b == '\r' {
			p[i] = '\n'
		}
	}
	return n, err
}

// peekHead returns up to headBytes of an input without consuming them. For a stream it returns after the first line,
// unless that line starts a longer JSON text.
func peekHead(in *bufio.Reader, stream bool) ([]byte, error) {
	for {
		head, _ := in.Peek(in.Buffered())
		if len(head) == headBytes || stream && hasFirstLine(head) {
			return head, nil
		}
		if _, err := in.Peek(len(head) + 1); errors.Is(err, io.EOF) {
			return head, nil
		} else if err != nil {
			return nil, err
		}
	}
}

// hasFirstLine reports whether a stream has sent enough to tell its format.
func hasFirstLine(head []byte) bool {
	line, _, whole := bytes.Cut(bytes.TrimLeft(head, "\r\n"), []byte("\n"))
	if text := bytes.TrimSpace(line); len(text) > 0 && (text[0] == '{' || text[0] == '[') {
		return whole && jsontext.Value(text).IsValid()
	}
	return whole
}

// firstLine returns the first line that is not blank.
func firstLine(head []byte) []byte {
	line, _, _ := bytes.Cut(bytes.TrimLeft(head, "\r\n"), []byte("\n"))
	return bytes.TrimSuffix(line, []byte("\r"))
}
