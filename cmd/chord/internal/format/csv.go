package format

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/chordkv/chord/internal/cli"
)

// sheet is how a spreadsheet was saved, and where in it keys and values are.
type sheet struct {
	separator  rune
	above      int // rows before the first pair: a line sep=; of Excel, titles, the names of the columns
	header     []string
	key, value int  // columns
	trim       bool // blanks behind separators are style
}

func isCSV(head []byte) bool {
	if first := firstLine(head); len(first) > 0 && (first[0] == '{' || first[0] == '[') {
		return false // JSON that is none of ours
	}
	_, err := findSheet(head)
	return !errors.Is(err, errNoColumns)
}

var (
	errNoColumns = errors.New("the file must have at least two columns, separated by commas, semicolons or tabs")
	errSeparator = errors.New(`the separator could be a comma or a semicolon: add "sep=," or "sep=;" as the first line`)
)

// findSheet finds out by its beginning how a sheet was saved.
func findSheet(head []byte) (sheet, error) {
	if line := firstLine(head); bytes.HasPrefix(line, []byte("sep=")) && utf8.RuneCount(line) == len("sep=")+1 {
		separator, _ := utf8.DecodeRune(line[len("sep="):])
		s, ok := findHeader(head, separator)
		if !ok {
			s = sheet{separator: separator, above: 1, value: 1}
		}
		return s, nil
	}
	var found []rune
	for _, separator := range "\t;," {
		if s, ok := findHeader(head, separator); ok {
			return s, nil
		}
		if separates(head, separator) {
			found = append(found, separator)
		}
	}
	if len(found) > 1 {
		found = slices.DeleteFunc(found, func(separator rune) bool { return inText(head, separator) })
	}
	switch len(found) {
	case 0:
		return sheet{}, errNoColumns
	case 1:
		return withoutHeader(head, found[0])
	}
	return sheet{}, errSeparator
}

// withoutHeader is a sheet that does not name its columns. A title may stand above an empty row.
func withoutHeader(head []byte, separator rune) (sheet, error) {
	s := sheet{separator: separator, value: 1}
	rows := firstRows(head, separator, titleRows)
	for i, row := range rows {
		switch key, value := slices.ContainsFunc(row, isName("key")), slices.ContainsFunc(row, isName("value")); {
		case key && value:
			return s, errors.New(`the rows above the "key" and "value" header look like data: delete either those rows or the header`)
		case key != value && i == 0:
			return s, fmt.Errorf(`the header must have a column named "key" and a column named "value", but its columns are %q`, row)
		}
	}
	if end := slices.IndexFunc(rows, func(row []string) bool { return filled(row) != 1 }); end > 0 && filled(rows[end]) == 0 {
		s.above = end + 1
	}
	return s, nil
}

// titleRows is how far down the names of the columns may be.
const titleRows = 10

// filled counts the fields of a row that are not empty.
func filled(row []string) (n int) {
	for _, field := range row {
		if strings.TrimSpace(field) != "" {
			n++
		}
	}
	return n
}

// isName compares the name of a column.
func isName(want string) func(string) bool {
	return func(name string) bool { return strings.EqualFold(strings.TrimSpace(name), want) }
}

// separates reports whether most rows have columns with a separator, the first one included.
func separates(head []byte, separator rune) bool {
	rows := firstRows(head, separator, 100)
	if len(rows) == 0 { // quotation marks do not match
		return bytes.ContainsRune(firstLine(head), separator)
	}
	multiColumn := 0
	for _, row := range rows {
		if len(row) > 1 {
			multiColumn++
		}
	}
	return len(rows[0]) > 1 && 2*multiColumn > len(rows)
}

// betweenDigits and beforeBlank are commas and semicolons as numbers and sentences have them.
var (
	betweenDigits = regexp.MustCompile(`\d,\d`)
	beforeBlank   = regexp.MustCompile(`[,;] `)
)

// inText reports whether each occurrence of a character is that of a number or a sentence.
func inText(head []byte, c rune) bool {
	text := 0
	for _, found := range append(betweenDigits.FindAll(head, -1), beforeBlank.FindAll(head, -1)...) {
		text += bytes.Count(found, []byte(string(c)))
	}
	return text >= bytes.Count(head, []byte(string(c)))
}

// firstRows returns the first rows of a sheet. The last one may not be whole, and counts only if it is the first too.
func firstRows(head []byte, separator rune, most int) (rows [][]string) {
	if end := bytes.LastIndexByte(head, '\n'); len(bytes.TrimSpace(head[:end+1])) > 0 {
		head = head[:end+1]
	}
	r := newCSVReader(bufio.NewReaderSize(bytes.NewReader(head), headBytes), separator, headBytes)
	for len(rows) < most {
		row, err := r.read()
		if err != nil {
			break
		}
		rows = append(rows, row)
	}
	return rows
}

// findHeader looks for a row that names a column "key" and one "value". Above it only titles may stand.
func findHeader(head []byte, separator rune) (sheet, bool) {
	for i, row := range firstRows(head, separator, titleRows) {
		s := sheet{separator: separator, above: i + 1, header: row, key: slices.IndexFunc(row, isName("key")), value: slices.IndexFunc(row, isName("value"))}
		if s.key >= 0 && s.value >= 0 {
			s.trim = separator != '\t' && slices.ContainsFunc(row, func(name string) bool { return strings.HasPrefix(name, " ") })
			return s, true
		}
		if filled(row) > 1 {
			break
		}
	}
	return sheet{}, false
}

func readCSV(in *bufio.Reader, o readOptions, emit func(Entry) error) error {
	head, _ := in.Peek(in.Buffered())
	s, err := findSheet(withNewlines(head))
	if err != nil {
		return err
	}
	r := newCSVReader(in, s.separator, o.maxBytes+headBytes)
	r.trim = s.trim
	mysql := o.guessed && s.header != nil && s.separator == '\t' && !otherThanMySQL.Match(head)
	for n := 0; ; n++ {
		fields, err := r.read()
		var e Entry
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case errors.Is(err, errTooLong):
			return fmt.Errorf("line %d: %w; check the line for a quote that is not closed", r.line, err)
		case errors.Is(err, errQuotes) && r.line == r.lines.line:
			e.Err = err
		case errors.Is(err, errQuotes), errors.Is(err, errMixedEnds):
			return fmt.Errorf("line %d: %w", r.line, err)
		case err != nil:
			return err
		default:
			e = s.entry(fields, n)
			if mysql && e.Err == nil && bytes.ContainsRune(slices.Concat(e.Key, e.Value), '\\') {
				e.Err = errors.New("cannot tell whether the backslash in this line is a literal character or starts an escape sequence. If the file comes from a spreadsheet, use --format csv to keep backslashes unchanged. If it comes from mysql --batch, export it again with mysql -N (no header row), so that chord reads it as tsv and decodes the escapes")
			}
			if n == s.above && s.header == nil && e.Err == nil && !e.Skip {
				o.warn(fmt.Sprintf(`The file has no "key" and "value" header, so its first line is imported as data: %s = %s.`, QuoteKey(e.Key), QuoteKey(e.Value)))
			}
		}
		e.Number, e.Line = r.line, r.line
		if err := emit(e); err != nil {
			return err
		}
	}
}

// otherThanMySQL is what mysql --batch does not write: fields in quotation marks, CRLF, and backslashes that begin none
// of its escapes.
var otherThanMySQL = regexp.MustCompile(`(?m)(?:^|\t)"|\r\n|(?:^|[^\\])(?:\\\\)*\\[^\\0nt]`)

// entry makes one of a row.
func (s *sheet) entry(fields []string, row int) (e Entry) {
	empty := filled(fields) == 0
	if row < s.above || empty {
		if e.Skip = true; !empty && (s.header == nil || row < s.above-1) && !strings.HasPrefix(fields[0], "sep=") {
			e.LeftOut = []string{"line above the table"}
		}
		return e
	}
	if len(fields) <= max(s.key, s.value) {
		e.Err = fmt.Errorf("the row must have a key and a value, but has only %s", cli.Plural(int64(len(fields)), "column"))
		return e
	}
	e.Key, e.Value = []byte(fields[s.key]), []byte(fields[s.value])
	for column, field := range fields {
		switch {
		case column == s.key || column == s.value || field == "":
		case s.header == nil:
			e.Err = fmt.Errorf(`the row has %d columns; add a header row that names the "key" and "value" columns`, len(fields))
			return e
		case column < len(s.header):
			e.LeftOut = append(e.LeftOut, fmt.Sprintf("column %q", strings.TrimSpace(s.header[column])))
		default:
			e.LeftOut = append(e.LeftOut, "column without a name")
		}
	}
	return e
}
