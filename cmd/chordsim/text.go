package main

import (
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/sim/experiment"
)

const (
	columnGap = 2  // spaces before each column
	minWrap   = 24 // narrowest width to which a column of text is wrapped
)

// textColumn is a table column, formatted for the terminal.
type textColumn struct {
	index int
	cells []string // the heading, the unit if any column has one, and then the rows
	width int
	right bool
}

// printTable prints a table with aligned columns and colored verdicts. A table that is wider than the terminal is
// printed as several blocks of columns.
func (a *app) printTable(t *experiment.Table) {
	st := a.StyleFor(a.StdoutTTY)
	a.Printf("\n%s\n", st.Bold(wrap(t.Title, a.Width())))
	for _, block := range splitColumns(t, formatColumns(t), a.Width()) {
		a.Printf("\n")
		for n := range block[0].cells {
			a.Printf("%s\n", formatLine(t, block, n, a.Width(), st))
		}
	}
}

func formatColumns(t *experiment.Table) []textColumn {
	units := slices.ContainsFunc(t.Columns, func(c experiment.Column) bool { return c.Unit != "" })
	columns := make([]textColumn, len(t.Columns))
	for i, c := range t.Columns {
		cells := []string{c.Title()}
		if units {
			cells = append(cells, c.Unit)
		}
		for n, row := range t.Rows {
			text := t.Text(n, i)
			if v, ok := row[i].(experiment.Verdict); ok && v.OK {
				text = "ok"
			}
			cells = append(cells, text)
		}
		columns[i] = textColumn{index: i, cells: cells, right: t.Numeric(i)}
		for _, text := range cells {
			columns[i].width = max(columns[i].width, utf8.RuneCountInString(text))
		}
	}
	return columns
}

// splitColumns groups the columns into blocks that fit the width. Every block starts with the columns that identify a
// row, which are the first one and the parameters that follow it, and has at least one other column. The last column
// of a block may exceed the width if it is text, because formatLine wraps it.
func splitColumns(t *experiment.Table, columns []textColumn, width int) [][]textColumn {
	keys, keyWidth := 0, 0
	for keys < len(columns) && (keys == 0 || t.Columns[keys].Of == experiment.Given) {
		next := keyWidth + columnGap + columns[keys].width
		if keys > 0 && next > width-minWrap {
			break
		}
		keys, keyWidth = keys+1, next
	}
	var blocks [][]textColumn
	block, used := slices.Clone(columns[:keys]), keyWidth
	for _, c := range columns[keys:] {
		need := c.width
		if !c.right {
			need = min(need, minWrap)
		}
		if len(block) > keys && used+columnGap+need > width {
			blocks = append(blocks, block)
			block, used = slices.Clone(columns[:keys]), keyWidth
		}
		block, used = append(block, c), used+columnGap+c.width
	}
	return append(blocks, block)
}

// formatLine returns line n of a block, counting the headings.
func formatLine(t *experiment.Table, block []textColumn, n, width int, st cli.Style) string {
	var b strings.Builder
	indent := 0
	for i, c := range block {
		indent += columnGap
		text := c.cells[n]
		pad := strings.Repeat(" ", c.width-utf8.RuneCountInString(text))
		if i == len(block)-1 && !c.right {
			text = strings.ReplaceAll(wrap(text, max(width-indent, minWrap)), "\n", "\n"+strings.Repeat(" ", indent))
		}
		if row := n - (len(c.cells) - len(t.Rows)); row >= 0 {
			text = verdictStyle(st, t.Rows[row][c.index], text)
		}
		b.WriteString(strings.Repeat(" ", columnGap))
		if c.right {
			b.WriteString(pad + text)
		} else {
			b.WriteString(text + pad)
		}
		indent += c.width
	}
	return strings.TrimRight(b.String(), " ")
}

func verdictStyle(st cli.Style, cell any, text string) string {
	v, ok := cell.(experiment.Verdict)
	switch {
	case ok && v.OK:
		return st.Green(text)
	case ok:
		return st.Red(text)
	}
	return text
}

// printReport shows what a person would read of a report.
func (a *app) printReport(r *experiment.Report) {
	width := min(a.Width(), 100)
	if r.Headline != "" {
		a.Printf("%s\n", wrap(r.Headline, width))
	}
	for _, n := range r.Notes {
		if isWarning(n) {
			a.Printf("\n%s\n", wrap(n, width))
		}
	}
	for _, t := range r.Tables {
		if !t.FileOnly && len(t.Brief().Rows) > 0 {
			a.printTable(t.Brief())
		}
	}
	for _, n := range r.Notes {
		if !isWarning(n) {
			a.Printf("\n%s\n", wrap(n, width))
		}
	}
	a.Printf("\n%s\n", wrap(r.Summary, width))
}

func isWarning(note string) bool { return strings.HasPrefix(note, "Warning: ") }

// wrap breaks text into lines of at most width columns, between words.
func wrap(text string, width int) string {
	var b strings.Builder
	column := 0
	for word := range strings.FieldsSeq(text) {
		n := utf8.RuneCountInString(word)
		switch {
		case column == 0:
		case column+1+n > width:
			b.WriteByte('\n')
			column = 0
		default:
			b.WriteByte(' ')
			column++
		}
		b.WriteString(word)
		column += n
	}
	return b.String()
}

// firstSentence is the short form of a description.
func firstSentence(text string) string {
	if i := strings.Index(text, ". "); i >= 0 {
		return text[:i+1]
	}
	return text
}
