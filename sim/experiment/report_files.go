package experiment

import (
	"bytes"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// A datafile is a table of the report as files hold it: for programs, with all digits.
type datafile struct {
	name    string
	title   string
	columns []Column
	rows    int
	cells   func(row int) []any // a JSON value for each column
}

// dataOf lists everything in the report that has rows.
func dataOf(r *Report) []datafile {
	var files []datafile
	for _, t := range r.Tables {
		files = append(files, tableData(t))
	}
	for _, s := range r.Series {
		files = append(files, seriesData(s))
	}
	for _, f := range r.Figures {
		files = append(files, figureData(f))
	}
	return files
}

// The data files show an Estimate in several columns, whose names have these suffixes. Only shares have the last two.
const (
	halfSuffix = "_ci95"
	lowSuffix  = "_low"
	highSuffix = "_high"
)

var suffixDocs = map[string]string{halfSuffix: "half-width", lowSuffix: "lower end", highSuffix: "upper end"}

// tableData gives each column with an Estimate in it further columns for the confidence interval.
func tableData(t *Table) datafile {
	estimated, share := make([]bool, len(t.Columns)), make([]bool, len(t.Columns))
	for _, row := range t.Rows {
		for i, c := range row {
			if e, ok := c.(Estimate); ok {
				estimated[i], share[i] = true, e.whole > 0
			}
		}
	}
	type source struct {
		column int
		suffix string
	}
	var sources, last, ends []source
	for i := range t.Columns {
		sources = append(sources, source{column: i})
		switch {
		case estimated[i] && t.intervalsLast:
			last = append(last, source{i, halfSuffix})
		case estimated[i]:
			sources = append(sources, source{i, halfSuffix})
		}
		if share[i] {
			ends = append(ends, source{i, lowSuffix}, source{i, highSuffix})
		}
	}
	sources = slices.Concat(sources, last, ends)

	d := datafile{name: t.Name, title: t.Title, rows: len(t.Rows)}
	for _, s := range sources {
		c := t.Columns[s.column]
		if s.suffix != "" {
			c.Name, c.Doc = c.Name+s.suffix, suffixDocs[s.suffix]+" of the 95% confidence interval of "+c.Name
		}
		d.columns = append(d.columns, c)
	}
	d.cells = func(row int) []any {
		out := make([]any, len(sources))
		for i, s := range sources {
			cell := t.Rows[row][s.column]
			if s.suffix == "" {
				out[i] = t.Columns[s.column].raw(cell)
			} else if e, ok := cell.(Estimate); ok {
				low, high := e.bounds()
				out[i] = finite(map[string]float64{halfSuffix: e.Half, lowSuffix: low, highSuffix: high}[s.suffix])
			}
		}
		return out
	}
	return d
}

func seriesData(s *Series) datafile {
	return datafile{s.Name, s.Title, s.Columns, len(s.Rows), func(row int) []any {
		out := make([]any, len(s.Rows[row]))
		for i, x := range s.Rows[row] {
			out[i] = finite(x)
		}
		return out
	}}
}

func figureData(f *Figure) datafile {
	type point struct {
		line *Line
		XY
	}
	var points []point
	for _, l := range f.Lines {
		for _, p := range l.Points {
			points = append(points, point{l, p})
		}
	}
	columns := []Column{
		{Name: "line", Doc: "name of the line"},
		{Name: "of", Doc: "origin of the values: ours, given, paper or theory"},
		{Name: "x", Doc: f.X.doc()},
		{Name: "y", Doc: f.Y.Label},
		{Name: "low", Doc: "lower end of the error bar"},
		{Name: "high", Doc: "upper end of the error bar"},
	}
	return datafile{f.file(), f.Title, columns, len(points), func(row int) []any {
		p := points[row]
		low, high := any(nil), any(nil)
		if p.Low < p.High {
			low, high = finite(p.Low), finite(p.High)
		}
		return []any{p.line.Name, p.line.Of.String(), finite(p.X), finite(p.Y), low, high}
	}}
}

// doc says what the numbers of an axis are: those of words stand for them.
func (a Axis) doc() string {
	if !a.Words {
		return a.Label
	}
	var words []string
	for _, t := range a.Ticks {
		words = append(words, fmt.Sprintf("%v is %s", t.At, t.Label))
	}
	return a.Label + ": " + strings.Join(words, ", ")
}

// file is the name of the figure's files without their endings.
func (f *Figure) file() string { return "fig-" + f.Name }

// csv is the file for spreadsheets: one line of names, an empty cell for none.
func (d datafile) csv() []byte {
	var b bytes.Buffer
	w := csv.NewWriter(&b)
	line := make([]string, len(d.columns))
	for i, c := range d.columns {
		line[i] = c.Name
	}
	w.Write(line) // a bytes.Buffer takes everything
	for row := range d.rows {
		for i, cell := range d.cells(row) {
			switch v := cell.(type) {
			case nil:
				line[i] = ""
			case float64:
				line[i] = strconv.FormatFloat(v, 'g', -1, 64)
			case string:
				line[i] = withoutFormula(v)
			default:
				line[i] = fmt.Sprint(v)
			}
		}
		w.Write(line)
	}
	w.Flush()
	return b.Bytes()
}

// withoutFormula prefixes an apostrophe to a text that a spreadsheet would evaluate.
func withoutFormula(text string) string {
	if len(text) < 2 || !strings.ContainsRune("=+-@\t\r", rune(text[0])) {
		return text
	}
	if _, err := strconv.ParseFloat(text, 64); err == nil && strings.Trim(text, "+-.0123456789eE") == "" { // not -inf
		return text
	}
	return "'" + text
}

// jsonl is the file for scripts: an object a row, members in the order of the columns, null for none.
func (d datafile) jsonl() []byte {
	var b bytes.Buffer
	for row := range d.rows {
		b.WriteByte('{')
		for i, cell := range d.cells(row) {
			if i > 0 {
				b.WriteByte(',')
			}
			b.Write(mustJSON(d.columns[i].Name))
			b.WriteByte(':')
			b.Write(mustJSON(cell))
		}
		b.WriteString("}\n")
	}
	return b.Bytes()
}

// mustJSON encodes what cannot fail: numbers that are finite, strings, booleans, nil.
func mustJSON(v any) []byte {
	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	if err := enc.Encode(v); err != nil {
		panic(err)
	}
	return bytes.TrimSuffix(b.Bytes(), []byte("\n"))
}

// schemaJSON describes the columns of all files.
type schemaJSON struct {
	File    string       `json:"file"` // without .csv or .jsonl
	Title   string       `json:"title"`
	Columns []ColumnJSON `json:"columns"`
}

// ColumnJSON is the JSON form of a Column.
type ColumnJSON struct {
	Name string `json:"name"`
	Unit string `json:"unit,omitempty"`
	Of   string `json:"of"`
	Doc  string `json:"doc"`
}

func schemaOf(files []datafile) []schemaJSON {
	schema := make([]schemaJSON, len(files))
	for i, f := range files {
		schema[i] = schemaJSON{File: f.name, Title: f.title}
		for _, c := range f.columns {
			schema[i].Columns = append(schema[i].Columns, ColumnJSON{c.Name, c.Unit, c.Of.String(), c.Doc})
		}
	}
	return schema
}

// String returns the origin's name as used in data files.
func (o Origin) String() string {
	switch o {
	case Given:
		return "given"
	case Paper:
		return "paper"
	case Theory:
		return "theory"
	}
	return "ours"
}

// TableJSON is the JSON form of a Table.
type TableJSON struct {
	Name    string            `json:"name"`
	Title   string            `json:"title"`
	Columns []ColumnJSON      `json:"columns"`
	Rows    []json.RawMessage `json:"rows"` // one object per row, as in the JSONL file
}

// JSON returns the report's tables in JSON form. It omits tables that are marked as FileOnly.
func (r *Report) JSON() []TableJSON {
	tables := []TableJSON{}
	var last []TableJSON // scripts may select the other tables by their positions
	for _, t := range r.Tables {
		if t.FileOnly {
			continue
		}
		d := tableData(t)
		out := TableJSON{Name: t.Name, Title: t.Title, Columns: schemaOf([]datafile{d})[0].Columns, Rows: []json.RawMessage{}}
		for line := range bytes.Lines(d.jsonl()) {
			out.Rows = append(out.Rows, json.RawMessage(bytes.TrimSuffix(line, []byte("\n"))))
		}
		if t.Name == entriesTable {
			last = append(last, out)
		} else {
			tables = append(tables, out)
		}
	}
	return append(tables, last...)
}

// finite returns x, or nil if JSON cannot say it.
func finite(x float64) any {
	if math.IsNaN(x) || math.IsInf(x, 0) {
		return nil
	}
	return x
}
