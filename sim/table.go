package sim

import (
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/chordkv/chord/internal/input/yamlfile"
)

// Limits of traces and latency matrices. A table takes many times its size in memory, most of all if its cells are short.
const (
	maxTableBytes = 128 << 20
	maxTableLines = 4_000_000
	maxLineBytes  = 1 << 20
)

// table is a file of separated values as people and spreadsheets save them: empty lines, lines that begin with #,
// titles above the head and empty columns around it are left out.
type table struct {
	name      string
	separator rune // one of the separators, or ' ' for any white space
	rows      []tableRow
}

type tableRow struct {
	line  int // in the file, from 1 on
	cells []string
}

// separators of cells, and how errors name them. Spreadsheets write semicolons where the comma is the decimal sign.
var separators = []struct {
	sign rune
	name string
}{{';', "semicolons"}, {'\t', "tabs"}, {',', "commas"}, {' ', "white space"}}

// failedFormula is a line whose first cell is what a spreadsheet shows for a formula that failed: #REF!, #NAME?, #N/A,
// in German #BEZUG! and #NV. It is no comment, but a row without that value.
var failedFormula = regexp.MustCompile(`^#(?:[\p{Lu}\d/]+[!?]|N/A|NV|N/D)(?:[;,\s]|$)`)

// readTable reads a file, or one that comes with the program. Errors name file and line.
func readTable(name string) (*table, error) {
	text, err := readFile(name, maxTableBytes)
	if err != nil {
		return nil, err
	}
	lines := strings.SplitN(string(text), "\n", maxTableLines+1)
	if len(lines) > maxTableLines && lines[maxTableLines] != "" {
		return nil, fmt.Errorf("%s: the file exceeds the limit of %d lines", name, maxTableLines)
	}
	for i, line := range lines {
		if len(line) > maxLineBytes {
			return nil, fmt.Errorf("%s:%d: the line is longer than the limit of %d MiB", name, i+1, maxLineBytes>>20)
		}
		if line = strings.TrimSpace(line); strings.HasPrefix(line, "#") && !failedFormula.MatchString(line) {
			lines[i] = ""
		}
	}
	t := &table{name: name, separator: separatorOf(lines)}
	if t.separator == ' ' {
		for i, line := range lines {
			t.add(i+1, strings.Fields(line))
		}
	} else if err := t.parse(strings.Join(lines, "\n")); err != nil {
		return nil, err
	}
	t.dropTitles()
	t.dropMargins()
	return t, nil
}

// separatorOf returns the separator that most lines have. Where all are rows of numbers with white space between them,
// it is that, and commas in them are decimal signs.
func separatorOf(lines []string) rune {
	if isTabbedSquareWithGaps(lines) {
		return '\t'
	}
	best, most := ' ', 0
	for _, s := range separators[:len(separators)-1] {
		n := 0
		for _, line := range lines {
			if strings.ContainsRune(line, s.sign) {
				n++
			}
		}
		if n > most {
			best, most = s.sign, n
		}
	}
	for _, line := range lines {
		fields := strings.Fields(line)
		for _, f := range fields {
			if len(fields) == 1 || !looksNumeric(f) || strings.HasSuffix(f, ",") {
				return best
			}
		}
	}
	return ' '
}

// looksNumeric reports whether a cell has digits and what may stand between them, and nothing else.
func looksNumeric(cell string) bool {
	return strings.ContainsAny(cell, "0123456789") && strings.IndexFunc(cell, func(r rune) bool {
		return !unicode.IsDigit(r) && !unicode.IsSpace(r) && !strings.ContainsRune(".,'’+-", r)
	}) < 0
}

// parse reads rows whose cells may be quoted.
func (t *table) parse(text string) error {
	r := csv.NewReader(strings.NewReader(text))
	r.Comma, r.FieldsPerRecord, r.TrimLeadingSpace = t.separator, -1, t.separator != '\t'
	for {
		cells, err := r.Read()
		var broken *csv.ParseError
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case errors.As(err, &broken):
			return fmt.Errorf("%s:%d: %w", t.name, broken.StartLine, broken.Err)
		case err != nil:
			return fmt.Errorf("%s: %w", t.name, err)
		}
		line, _ := r.FieldPos(0)
		for i, c := range cells {
			cells[i] = strings.TrimSpace(c)
		}
		t.add(line, cells)
	}
}

// add appends a row that is not empty.
func (t *table) add(line int, cells []string) {
	if strings.Join(cells, "") != "" {
		t.rows = append(t.rows, tableRow{line, cells})
	}
}

// dropTitles leaves out the first rows that have words in their first cell and nothing else, if others follow.
func (t *table) dropTitles() {
	for len(t.rows) > 1 && t.separator != ' ' {
		first := t.rows[0].cells
		if first[0] == "" || looksNumeric(first[0]) || strings.Join(first[1:], "") != "" {
			return
		}
		t.rows = t.rows[1:]
	}
}

// dropMargins leaves out the columns to the left and right in which no row has anything.
func (t *table) dropMargins() {
	from, to := -1, 0
	for _, row := range t.rows {
		for i, c := range row.cells {
			if c == "" {
				continue
			}
			if from < 0 || i < from {
				from = i
			}
			to = max(to, i+1)
		}
	}
	for i, row := range t.rows {
		t.rows[i].cells = row.cells[min(from, len(row.cells)):min(to, len(row.cells))]
	}
}

// pick leaves just these columns in this order if the first row has their names, and drops that row. It reports whether
// it has done so.
func (t *table) pick(names ...string) bool {
	if len(t.rows) == 0 {
		return false
	}
	columns := make([]int, len(names))
	for i, name := range names {
		columns[i] = slices.IndexFunc(t.rows[0].cells, func(c string) bool { return strings.EqualFold(c, name) })
		if columns[i] < 0 {
			return false
		}
	}
	width := len(t.rows[0].cells)
	t.rows = t.rows[1:]
	for i, row := range t.rows {
		if len(row.cells) > width {
			continue // nobody knows which is which: it keeps too many
		}
		cells := make([]string, len(names))
		for j, column := range columns {
			if column < len(row.cells) {
				cells[j] = row.cells[column]
			}
		}
		t.rows[i].cells = cells
	}
	return true
}

// errorf is an error about a line.
func (t *table) errorf(row tableRow, format string, args ...any) error {
	return fmt.Errorf("%s:%d: %s", t.name, row.line, yamlfile.Clip(fmt.Errorf(format, args...).Error()))
}

// separatedBy names the separator.
func (t *table) separatedBy() string {
	for _, s := range separators {
		if s.sign == t.separator {
			return s.name
		}
	}
	return ""
}
