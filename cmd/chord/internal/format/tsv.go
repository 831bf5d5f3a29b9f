package format

import (
	"bufio"
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"
)

// isTSV recognizes KEY<TAB>VALUE, unless a spreadsheet has written it, which has other escapes.
func isTSV(head []byte) bool {
	return bytes.IndexByte(firstLine(head), '\t') >= 0 && !isSheet(head)
}

// quotedField is a field in quotation marks, and what is between them.
var quotedField = regexp.MustCompile(`(?m)(?:^|\t)"((?:[^"\t\n]|"")*)"(?:\t|\r?$)`)

// isSheet reports whether lines with a TAB come from a spreadsheet: it names the columns, has empty rows, and puts
// fields in quotation marks where that is needed. "chord export" does not, ends lines with LF, and has one TAB in each.
func isSheet(head []byte) bool {
	if end := bytes.LastIndexByte(head, '\n'); end > 0 {
		head = head[:end+1] // the last line may not be whole
	}
	first, windows := firstLine(head), bytes.Contains(head, []byte("\r\n"))
	if bytes.Equal(first, []byte("sep=\t")) && len(head) > len("sep=\t\r\n") || allQuoted(head) {
		return true
	}
	if _, named := findHeader(head, '\t'); named && (windows || first[0] == '"' || bytes.Count(first, []byte("\t")) > 1 || !inRingOrder(tsvKeys(head))) {
		return true
	}
	open := false // a quotation mark, before this line
	for line := range bytes.Lines(head) {
		quoted := line[0] == '"' || bytes.Contains(line, []byte("\t\""))
		tabs, blank := bytes.Count(line, []byte("\t")), len(bytes.Trim(line, "\t\r\n")) == 0
		if tabs != 1 && quoted || tabs > 0 && blank || tabs == 0 && !blank && open {
			return true
		}
		if (open || quoted) && bytes.Count(line, []byte(`"`))%2 == 1 {
			open = !open
		}
	}
	if !windows && bytes.IndexByte(head, '\\') >= 0 {
		return false
	}
	quoted := quotedField.FindAllSubmatch(head, -1)
	for _, field := range quoted {
		if needed := bytes.Contains(field[1], []byte(`""`)) || windows && bytes.Contains(field[1], []byte(",")); !needed && first[0] != '"' {
			return false
		}
	}
	return len(quoted) > 0
}

// allQuoted reports whether each line begins with a quotation mark. "chord export" writes such keys in another way.
func allQuoted(head []byte) bool {
	for line := range bytes.Lines(head) {
		if line[0] != '"' {
			return false
		}
	}
	return len(head) > 0
}

// tsvKeys returns the keys in the beginning of a file. If "chord export" has written key<TAB>value, that is a pair.
func tsvKeys(head []byte) (keys [][]byte) {
	for line := range bytes.Lines(head) {
		if e := parseTSVLine(bytes.TrimSuffix(line, []byte("\n")), true); len(bytes.TrimSpace(line)) > 0 && e.Err == nil {
			keys = append(keys, e.Key)
		}
	}
	return keys
}

// drivePath is C:\temp where the backslash does not stand for itself. Behind a letter and a colon "chord export" writes
// what is no path in another way.
var drivePath = regexp.MustCompile(`(?:^|[\t "])[A-Za-z]:\\[^\\x]`)

func readTSV(in *bufio.Reader, o readOptions, emit func(Entry) error) error {
	head, _ := in.Peek(in.Buffered())
	foreign := o.guessed && !looksExported(tsvKeys(head))
	doubts := map[string]bool{} // said
	doubt := func(doubtful bool, text string) {
		if doubtful && o.guessed && !doubts[text] {
			doubts[text] = true
			o.warn(text + " If the file comes from a spreadsheet, use --format csv.")
		}
	}
	first := true
	return eachLine(in, o, func(line []byte) Entry {
		e := parseTSVLine(line, o.keysOnly)
		if !foreign || e.Err != nil || !bytes.Contains(line, []byte(`:\`)) { // which is much faster to find in a long value
		} else if path := drivePath.Find(line); path != nil {
			e.Err = fmt.Errorf("the backslash in %s could be part of a Windows path or the start of an escape sequence; use --format csv to keep backslashes as they are, or --format tsv to decode escape sequences", bytes.Trim(path, "\t \""))
		}
		doubt(first && strings.EqualFold(string(line), "key\tvalue"), `The first line is imported as data, under the key "key".`)
		doubt(len(e.Value) > 1 && e.Value[0] == '"' && e.Value[len(e.Value)-1] == '"', "Quotes around values are stored as part of the values.")
		first = false
		return e
	}, emit)
}

func parseTSVLine(line []byte, keysOnly bool) (e Entry) {
	// A CR at the end is a line end made on Windows; one that belongs to the value is written \r.
	line = bytes.TrimSuffix(line, []byte("\r"))
	k, v, ok := bytes.Cut(line, []byte("\t"))
	if len(bytes.Trim(line, "\t")) == 0 || !ok && !keysOnly && len(bytes.TrimSpace(line)) == 0 { // an empty row of a spreadsheet
		e.Skip = true
		return e
	}
	if !ok && !keysOnly {
		e.Err = errors.New("the line has no tab between key and value")
		return e
	}
	if e.Key, e.Err = Unescape(k); e.Err != nil {
		e.Err = fmt.Errorf("key: %w", e.Err)
		return e
	}
	if keysOnly {
		return e
	}
	v, more, _ := bytes.Cut(v, []byte("\t"))
	if len(bytes.Trim(more, "\t")) > 0 {
		e.Err = fmt.Errorf(`the line has %d columns; write a tab inside a value as \t, or add a header row that names the "key" and "value" columns`,
			bytes.Count(line, []byte("\t"))+1)
		return e
	}
	if e.Value, e.Err = Unescape(v); e.Err != nil {
		e.Err = fmt.Errorf("value: %w", e.Err)
	}
	return e
}

// appendField writes a key or value. A quotation mark at its beginning that might be taken for a spreadsheet's is
// escaped.
func appendField(dst, b []byte, like bool) []byte {
	if like {
		dst, b = append(dst, `\x22`...), b[1:]
	}
	return AppendEscaped(dst, b)
}

// likeDrive is text behind which an escape would look like a path.
var likeDrive = regexp.MustCompile(`(?:^|[\t "])[A-Za-z]:$`)

// AppendEscaped appends b to dst, with TSV escapes for backslashes, unprintable characters and invalid UTF-8.
func AppendEscaped(dst, b []byte) []byte {
	for len(b) > 0 {
		r, size := utf8.DecodeRune(b)
		switch {
		case r == '\\':
			dst = append(dst, `\\`...)
		case r < ' ' && likeDrive.Match(dst[max(0, len(dst)-3):]):
			dst = hex.AppendEncode(append(dst, `\x`...), b[:1])
		case r == '\t':
			dst = append(dst, `\t`...)
		case r == '\n':
			dst = append(dst, `\n`...)
		case r == '\r':
			dst = append(dst, `\r`...)
		case !strconv.IsPrint(r) || r == utf8.RuneError && size == 1: // a terminal may obey it, and import skips a BOM
			for i := range size {
				dst = hex.AppendEncode(append(dst, `\x`...), b[i:i+1])
			}
		default:
			dst = append(dst, b[:size]...)
		}
		b = b[size:]
	}
	return dst
}

// Unescape reverses AppendEscaped. The result does not share memory with b.
func Unescape(b []byte) ([]byte, error) {
	i := bytes.IndexByte(b, '\\')
	if i < 0 {
		return bytes.Clone(b), nil
	}
	out := make([]byte, 0, len(b))
	for ; i >= 0; i = bytes.IndexByte(b, '\\') {
		out = append(out, b[:i]...)
		b = b[i+1:]
		if len(b) == 0 {
			return nil, errors.New(`the text ends with a single backslash; write a backslash as \\`)
		}
		c := b[0]
		b = b[1:]
		switch c {
		case '\\':
			out = append(out, '\\')
		case 't':
			out = append(out, '\t')
		case 'n':
			out = append(out, '\n')
		case 'r':
			out = append(out, '\r')
		case 'x':
			if len(b) < 2 {
				return nil, errors.New(`the escape \x must be followed by two hexadecimal digits`)
			}
			var err error
			if out, err = hex.AppendDecode(out, b[:2]); err != nil {
				return nil, fmt.Errorf(`the escape \x must be followed by two hexadecimal digits, but is followed by %q`, b[:2])
			}
			b = b[2:]
		default:
			return nil, fmt.Errorf(`unknown escape \%c: write a backslash as \\`, c)
		}
	}
	return append(out, b...), nil
}
