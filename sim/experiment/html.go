package experiment

import (
	"bytes"
	_ "embed"
	"fmt"
	"html/template"
	"math"
	"strings"
)

//go:embed report.html.tmpl
var pageSource string

// page is what the template of report.html shows.
type page struct {
	Meta
	Report     *Report
	Complete   bool
	CommandLn  string
	Lead       []string  // the paragraphs of the headline
	Short      []Setting // settings of one line
	Long       []Setting // settings that are whole files
	OK, Miss   int
	Paragraphs []string
	Tables     []pageTable
	Figures    []pageFigure
	Files      []pageFile
}

type pageTable struct {
	Name, Title string
	Columns     []pageColumn
	Rows        [][]pageCell
	Whole       *pageTable // if Rows is only a selection
}

type pageColumn struct {
	Title, Unit, Doc, Class string
}

type pageCell struct {
	Text, Class string
	Hint        string // shown when the pointer rests on it
}

type pageFigure struct {
	Name, Title, Caption string
	SVG, NarrowSVG       template.HTML
}

type pageFile struct {
	Name, Title string
	Rows        string
}

// pageOf renders report.html, which is self-contained.
func pageOf(m Meta, r *Report, complete bool, data []datafile) ([]byte, error) {
	p := page{Meta: m, Report: r, Complete: complete, CommandLn: ShellLine(m.Command), Paragraphs: paragraphs(m.About)}
	p.OK, p.Miss = r.Verdicts()
	p.Lead = strings.FieldsFunc(r.Headline, func(c rune) bool { return c == '\n' })
	for _, s := range m.Settings {
		switch {
		case s.Name == "seed": // the page lists Meta.Seed
		case strings.Contains(strings.TrimSpace(s.Value), "\n"):
			p.Long = append(p.Long, s)
		default:
			p.Short = append(p.Short, s)
		}
	}
	for _, t := range r.Tables {
		if t.FileOnly {
			continue
		}
		table := pageTableOf(t)
		if t.folded && len(t.brief.Rows) < len(t.Rows) {
			whole := table
			table = pageTableOf(t.brief)
			table.Name, table.Whole = t.Name, &whole
		}
		p.Tables = append(p.Tables, table)
	}
	for _, f := range r.Figures {
		wide, err := f.svg("", figureWidth)
		if err != nil {
			return nil, err
		}
		narrow, err := f.svg("", narrowWidth)
		if err != nil {
			return nil, err
		}
		p.Figures = append(p.Figures, pageFigure{f.file(), f.Title, f.Caption, template.HTML(themed(wide)), template.HTML(themed(narrow))}) //nolint:gosec // drawn by us, text escaped by vgsvg
	}
	for _, d := range data {
		p.Files = append(p.Files, pageFile{d.name, d.title, groupDigits(int64(d.rows))})
	}
	t, err := template.New("report").Parse(pageSource)
	if err != nil {
		return nil, fmt.Errorf("report.html: %w", err)
	}
	var b bytes.Buffer
	if err := t.Execute(&b, p); err != nil {
		return nil, fmt.Errorf("report.html: %w", err)
	}
	return b.Bytes(), nil
}

func pageTableOf(t *Table) pageTable {
	out := pageTable{Name: t.Name, Title: t.Title}
	for i, c := range t.Columns {
		class := c.Of.String()
		if t.Numeric(i) {
			class += " num"
		}
		out.Columns = append(out.Columns, pageColumn{c.Title(), c.Unit, c.Doc, class})
	}
	for n, row := range t.Rows {
		cells := make([]pageCell, len(row))
		for i, cell := range row {
			cells[i] = pageCell{Text: t.Text(n, i), Class: out.Columns[i].Class}
			switch v := cell.(type) {
			case Verdict:
				cells[i] = verdictCell(v)
			case Estimate:
				cells[i].Hint = fmt.Sprintf("mean of %d runs with its 95%% confidence interval", v.N)
				if math.IsNaN(v.Half) {
					cells[i].Hint = fmt.Sprintf("mean of %d runs, which are too few for a confidence interval", v.N)
				}
			}
		}
		out.Rows = append(out.Rows, cells)
	}
	return out
}

func verdictCell(v Verdict) pageCell {
	if v.OK {
		return pageCell{"✓ ok", "verdict ok", v.Text}
	}
	return pageCell{"✗ not ok: " + v.Text, "verdict miss", v.Text}
}

// themed makes a drawing follow the style sheet of the page: its colors become variables, and it grows with the page.
func themed(svg string) string {
	if i := strings.Index(svg, "<svg"); i > 0 {
		svg = svg[i:] // without the XML declaration, which is for files
	}
	var pairs []string
	for _, v := range variables() {
		pairs = append(pairs, v.hex, "var(--"+v.name+")")
	}
	return strings.NewReplacer(pairs...).Replace(svg)
}

// paragraphs parts text at blank lines and joins the lines of each part.
func paragraphs(text string) []string {
	var out []string
	for part := range strings.SplitSeq(text, "\n\n") {
		if p := strings.Join(strings.Fields(part), " "); p != "" {
			out = append(out, p)
		}
	}
	return out
}

// ShellLine quotes and joins words so that a POSIX shell parses the line back into the same words.
func ShellLine(words []string) string {
	quoted := make([]string, len(words))
	for i, w := range words {
		quoted[i] = w
		if w == "" || strings.Trim(w, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_./=:,+@%") != "" {
			quoted[i] = "'" + strings.ReplaceAll(w, "'", `'\''`) + "'"
		}
	}
	return strings.Join(quoted, " ")
}
