package format

import (
	"bufio"
	"errors"
	"io"
	"strings"
)

// csvReader reads rows as RFC 4180 has them. What stands between quotation marks is kept byte for byte: line ends, too,
// belong to the value.
type csvReader struct {
	lines     lineReader
	separator string
	trim      bool  // blanks behind separators are style
	line      int64 // on which the last row begins
}

func newCSVReader(in *bufio.Reader, separator rune, maxBytes int) *csvReader {
	r := &csvReader{lines: lineReader{r: in, max: maxBytes, end: '\n'}, separator: string(separator)}
	if head, _ := in.Peek(in.Buffered()); endsWithReturns(head) {
		r.lines.end = '\r'
	}
	return r
}

// errQuotes is about a row. If it has several lines, nobody can say where the next one begins.
var errQuotes = errors.New("mismatched quotes: a field that contains quotes must be quoted, with each inner quote doubled")

var errMixedEnds = errors.New("the file mixes CR and LF line endings: convert them to one kind, and quote any field that contains a line break")

// read returns the fields of the next row that is not blank, io.EOF at the end.
func (r *csvReader) read() ([]string, error) {
	rest := ""
	for rest == "" || rest == "\r" {
		line, err := r.lines.read()
		if r.line = r.lines.line; err != nil {
			return nil, err
		}
		rest = string(line)
	}
	var fields []string
	for {
		if r.trim {
			rest = strings.TrimLeft(rest, " \t")
		}
		field, after, more := strings.Cut(rest, r.separator)
		if strings.HasPrefix(rest, `"`) {
			var err error
			if field, after, err = r.quoted(rest[1:]); err != nil {
				return nil, err
			}
			if after, more = strings.CutPrefix(after, r.separator); !more && after != "" && after != "\r" {
				return nil, errQuotes
			}
		} else if strings.Contains(field, `"`) {
			return nil, errQuotes
		} else {
			if !more {
				field = strings.TrimSuffix(field, "\r")
			}
			if strings.ContainsAny(field, "\r\n") {
				return nil, errMixedEnds
			}
		}
		if fields = append(fields, field); !more {
			return fields, nil
		}
		rest = after
	}
}

// quoted reads a field up to the quotation mark that closes it, which may be on a later line.
func (r *csvReader) quoted(text string) (field, after string, err error) {
	var b strings.Builder
	for {
		part, rest, closed := strings.Cut(text, `"`)
		b.WriteString(part)
		switch {
		case closed && strings.HasPrefix(rest, `"`):
			b.WriteByte('"')
			text = rest[1:]
		case closed:
			return b.String(), rest, nil
		case b.Len() > r.lines.max:
			return "", "", errTooLong
		default:
			line, err := r.lines.read()
			if errors.Is(err, io.EOF) {
				return "", "", errQuotes
			} else if err != nil {
				return "", "", err
			}
			b.WriteByte(r.lines.end)
			text = string(line)
		}
	}
}
