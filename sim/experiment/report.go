package experiment

import "fmt"

// Report holds the results of an experiment or a simulator run. The names of tables, series and figures become file
// names, so they must be lower-case words with hyphens. Tables and series share one namespace, and figures have their
// own. Names must be unique within each namespace.
type Report struct {
	Headline string // the main result in one or two sentences, shown first; may be empty
	Summary  string // the outcome of the checks or comparisons
	Tables   []*Table
	Series   []*Series
	Figures  []*Figure
	Notes    []string // caveats for interpreting the results, one paragraph each
	Replay   string   // name of the file in the same directory that plays the run; may be empty
	Failed   int      // number of a sweep's runs in which a check failed or was never active
	Gaps     []string // where runs differ from their scenario; see sim.Effect.Gap

	described []datafile // files in subdirectories, whose columns schema.json also explains
}

// Origin says where a value in a report comes from, for example from a measurement or from a published paper.
type Origin int

// The values of Origin.
const (
	Ours   Origin = iota // measured in this run
	Given                // an input parameter
	Paper                // published in the paper
	Theory               // computed from a formula
)

// Column describes a column of a Table or Series.
type Column struct {
	Name string // stable name in CSV and JSONL: lower-case words with underscores
	Head string // heading for display; if empty, Name with spaces
	Unit string // such as "hops", "s" or "B/node/s"; empty for plain numbers and text
	Doc  string // what the column measures
	Of   Origin
	// Digits is the number of decimal places to display. A negative value selects significant digits instead: -3 displays
	// three significant digits. Data files always keep full precision.
	Digits int
}

// Table is a small result table for display, often with published values next to measured ones.
type Table struct {
	Name    string
	Title   string
	Columns []Column
	Rows    [][]any // one cell per column; see Add

	FileOnly bool // written to data files but not displayed

	metrics bool   // the columns, or else the rows, are named after the metrics of a run
	brief   *Table // see Brief
	folded  bool   // report.html shows brief, and the whole table on request

	// intervalsLast puts the intervals after all other columns in the data files. A table that was released without
	// intervals needs that, because scripts select columns by position.
	intervalsLast bool
}

// Brief returns the part of the table that is worth printing in a terminal. For most tables, that is the whole table.
func (t *Table) Brief() *Table {
	if t.brief != nil {
		return t.brief
	}
	return t
}

// AddTable appends an empty table to the report.
func (r *Report) AddTable(name, title string, columns ...Column) *Table {
	t := &Table{Name: name, Title: title, Columns: columns}
	r.Tables = append(r.Tables, t)
	return t
}

// Add appends a row with one cell per column. It panics if the number of cells is wrong or a cell has an unsupported
// type.
//
// A cell may be an int, int64, uint64, float64, string, bool, time.Duration, Estimate or Verdict. A nil cell is empty,
// and a NaN means that there is no value. A time.Duration is shown in the column's unit, which defaults to seconds. For
// an Estimate, the data files get a second column, with the suffix _ci95, that holds the half-width of the confidence
// interval.
func (t *Table) Add(cells ...any) {
	if len(cells) != len(t.Columns) {
		panic("experiment: table " + t.Name + ": wrong number of cells")
	}
	for _, c := range cells {
		checkCell(c)
	}
	t.Rows = append(t.Rows, cells)
}

// Numeric reports whether a column contains only numbers, and should therefore be right-aligned.
func (t *Table) Numeric(column int) bool {
	for _, row := range t.Rows {
		switch row[column].(type) {
		case string, bool, Verdict:
			return false
		}
	}
	return true
}

// Series is a long table of numbers whose first column is the independent variable. It is written to data files but not
// displayed.
type Series struct {
	Name    string
	Title   string
	Columns []Column
	Rows    [][]float64 // NaN means no value
}

// AddSeries appends an empty series to the report.
func (r *Report) AddSeries(name, title string, columns ...Column) *Series {
	s := &Series{Name: name, Title: title, Columns: columns}
	r.Series = append(r.Series, s)
	return s
}

// Add appends a row without copying the values. It panics unless there is one value per column.
func (s *Series) Add(values ...float64) {
	if len(values) != len(s.Columns) {
		panic("experiment: series " + s.Name + ": wrong number of values")
	}
	s.Rows = append(s.Rows, values)
}

// Figure is a line or bar chart. Its points are also written to data files.
type Figure struct {
	Name    string
	Title   string
	Caption string // shown below the chart; may be empty
	X, Y    Axis
	Lines   []*Line

	round    bool         // a picture of the ring; see drawRing
	episodes *episodePlot // may be nil
}

// Axis is an axis of a Figure.
type Axis struct {
	Label    string // with the unit in brackets
	Log      bool   // logarithmic; points at or below 0 are left out
	Log2     bool   // logarithmic with ticks at powers of two
	FromZero bool   // always include 0
	Ticks    []Tick // tick positions in ascending order; nil selects round numbers
	// Words is true if the axis is categorical. Its tick labels are then category names, and the ticks' numeric values
	// only determine where the names are drawn.
	Words bool
	// Percent is true if the values are fractions that a linear axis displays as percentages. Data files keep the
	// fractions.
	Percent bool
}

// fractionUnit ends the label of an axis whose values are fractions.
const fractionUnit = " [fraction]"

// Tick is a mark on an axis.
type Tick struct {
	At    float64
	Label string
}

// Mark is the style in which the points of a Line are drawn.
type Mark int

// The styles in which a Line can be drawn.
const (
	Curve Mark = iota // a line, with markers if there are few points
	Dots              // markers only
	Steps             // a step function, as for a CDF
	Bars              // vertical bars, as for a histogram
)

// Line is one data series in a Figure. Lines with the same Name are drawn in the same color. A line's dash pattern
// shows where its values come from, such as a measurement or a paper; see [Origin] and the field Line.Of.
type Line struct {
	Name   string // label in the legend
	Of     Origin
	Mark   Mark
	Points []XY
}

// XY is a point on a Line. If Low < High, an error bar is drawn from Low to High.
type XY struct {
	X, Y      float64
	Low, High float64
}

// AddFigure appends an empty figure to the report.
func (r *Report) AddFigure(name, title string, x, y Axis) *Figure {
	f := &Figure{Name: name, Title: title, X: x, Y: y}
	r.Figures = append(r.Figures, f)
	return f
}

// AddLine appends an empty line to the figure.
func (f *Figure) AddLine(name string, of Origin, mark Mark) *Line {
	l := &Line{Name: name, Of: of, Mark: mark}
	f.Lines = append(f.Lines, l)
	return l
}

// Add appends a point.
func (l *Line) Add(x, y float64) { l.Points = append(l.Points, XY{X: x, Y: y}) }

// AddEstimate appends a point with its confidence interval as an error bar.
func (l *Line) AddEstimate(x float64, y Estimate) {
	p := XY{X: x, Y: y.Mean}
	if y.Half > 0 {
		p.Low, p.High = y.bounds()
	}
	l.Points = append(l.Points, p)
}

// AddNote appends a paragraph to the notes.
func (r *Report) AddNote(text string) { r.Notes = append(r.Notes, text) }

// Shortfall returns a one-line summary of the report's failed verdicts or failed runs. It returns "" if nothing failed.
func (r *Report) Shortfall() string {
	ok, missed := r.Verdicts()
	switch {
	case missed > 0:
		return fmt.Sprintf("%s of %s comparisons are outside the tolerance", groupDigits(int64(missed)), groupDigits(int64(ok+missed)))
	case r.Failed > 0:
		return fmt.Sprintf("a check failed or was never active in %s of the runs", groupDigits(int64(r.Failed)))
	}
	return ""
}

// Verdicts counts the passed and failed verdicts in all tables of the report.
func (r *Report) Verdicts() (ok, missed int) {
	for _, t := range r.Tables {
		for _, row := range t.Rows {
			for _, c := range row {
				switch v, is := c.(Verdict); {
				case is && v.OK:
					ok++
				case is:
					missed++
				}
			}
		}
	}
	return ok, missed
}
