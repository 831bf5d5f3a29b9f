package experiment

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
)

// report makes a report of the points that there are. base is the text of the scenario that was swept.
func (s Sweep) report(results []*Outcome, base []byte) (*Report, error) {
	first := slices.IndexFunc(results, func(o *Outcome) bool { return o != nil })
	if first < 0 {
		return nil, nil
	}
	shape := results[first].Metrics
	for i, o := range results {
		if o != nil && !slices.EqualFunc(o.Metrics, shape, func(a, b Value) bool { return a.Name == b.Name }) {
			return nil, fmt.Errorf("runs %d and %d of the sweep have different metrics, so they have different classes or come from different builds", first, i)
		}
	}
	r := &Report{}
	r.Failed = s.addRuns(r, results, shape)
	s.addMeans(r, results, shape)
	s.addCaveats(r, results)
	s.addIdenticalRuns(r, results)
	explainWithheld(r)
	done := len(finished(results))
	configs, err := s.configs(base)
	if err != nil {
		return nil, err
	}
	var graces []time.Duration
	if m := slices.IndexFunc(shape, func(v Value) bool { return v.Name == graceMetric }); m >= 0 {
		for _, o := range finished(results) {
			if x := o.Metrics[m].Value; x != nil {
				graces = append(graces, time.Duration(math.Round(*x*float64(time.Second))))
			}
		}
	}
	listParameters(r, configs, graces)
	r.Summary = fmt.Sprintf("Finished %s of %s runs.", groupDigits(int64(done)), groupDigits(int64(len(results))))
	if r.Failed > 0 {
		r.Summary += fmt.Sprintf(" In %s of them a check failed or was never active; the table of failed runs lists their seeds.", groupDigits(int64(r.Failed)))
	}
	return r, nil
}

// axisColumns are the columns for the swept fields.
func (s Sweep) axisColumns() []Column {
	var columns []Column
	for _, a := range s.Axes {
		columns = append(columns, Column{Name: columnName(a.Path), Head: a.Path, Of: Given, Doc: "value of the scenario field " + a.Path})
	}
	return columns
}

// columnName makes a path fit for the head of a file: churn[0].on.mean is churn_0_on_mean.
func columnName(path string) string {
	return strings.Trim(strings.Map(func(r rune) rune {
		if r == '.' || r == '[' || r == '-' {
			return '_'
		}
		if r == ']' {
			return -1
		}
		return r
	}, path), "_")
}

// cellsOf are the cells for the swept fields.
func cellsOf(values []string) []any {
	cells := make([]any, len(values))
	for i, v := range values {
		cells[i] = v
	}
	return cells
}

// outcomeColumns are the columns of the table of runs that are not metrics.
var outcomeColumns = []Column{
	{Name: "checksum", Doc: "hash of all steps"},
	{Name: "check", Doc: "the check that failed or was never active; empty if all passed"},
	{Name: "stopped", Doc: "whether a check ended the run early, so that the means exclude it"},
	{Name: "gaps", Doc: "entries of the scenario that did not happen as asked"},
	{Name: "warnings", Doc: "fields of the scenario that have no effect, or bias the results"},
}

// listSeparator separates several texts in one cell.
const listSeparator = " | "

// addRuns adds the table of the single runs that failed a check, and all of them as a file.
func (s Sweep) addRuns(r *Report, results []*Outcome, shape []Value) (failed int) {
	columns := append(s.axisColumns(), Column{Name: "seed", Of: Given, Doc: "seed of the run"})
	bad := &Table{Name: "failed", Title: "Runs in which a check failed or was never active", Columns: append(slices.Clone(columns), Column{Name: "check", Doc: "what the check found"})}
	all := &Table{Name: "runs", Title: "All runs", FileOnly: true, Columns: slices.Clone(columns)}
	raw := &Table{Name: "raw", Title: "Raw files of each run", FileOnly: true, Columns: append(slices.Clone(columns), Column{Name: "directory", Doc: "where the run's raw files are"})}
	for _, m := range shape {
		all.Columns = append(all.Columns, Column{Name: m.Name, Unit: m.Unit, Doc: m.Doc, Digits: m.Digits})
	}
	// Scripts select columns by position, so the detailMetrics follow the outcome.
	outcomeAt := len(all.Columns)
	if i := slices.IndexFunc(shape, func(v Value) bool { return v.Name == firstDetailMetric }); i >= 0 {
		outcomeAt = len(columns) + i
	}
	all.Columns = slices.Insert(all.Columns, outcomeAt, outcomeColumns...)
	for i, o := range results {
		if o == nil {
			continue
		}
		cells := append(cellsOf(s.values(i/s.seeds())), s.First+uint64(i%s.seeds()))
		raw.Add(append(slices.Clone(cells), s.rawDir(i))...)
		if o.Failed != "" {
			failed++
			bad.Add(append(slices.Clone(cells), o.Failed)...)
		}
		for _, m := range o.Metrics {
			if m.Value == nil {
				cells = append(cells, nil)
			} else {
				cells = append(cells, *m.Value)
			}
		}
		all.Add(slices.Insert(cells, outcomeAt, []any{o.Checksum, o.Failed, o.Stopped, strings.Join(o.Gaps, listSeparator), strings.Join(o.Warnings, listSeparator)}...)...)
	}
	if failed > 0 {
		r.Tables = append(r.Tables, bad)
	}
	r.Tables = append(r.Tables, all)
	if s.Raw {
		r.Tables, r.described = append(r.Tables, raw), rawFiles
	}
	return failed
}

// addMeans adds the means over the seeds, with figures of the main ones.
func (s Sweep) addMeans(r *Report, results []*Outcome, shape []Value) {
	columns := append(s.axisColumns(), Column{Name: "runs", Doc: "number of seeds averaged"})
	shape = slices.DeleteFunc(slices.Clone(shape), func(v Value) bool { return strings.HasPrefix(v.Name, marginOf) })
	var runs [][]Outcome // by setting
	for all := range slices.Chunk(results, s.seeds()) {
		runs = append(runs, slices.DeleteFunc(finished(all), func(o Outcome) bool { return o.Stopped }))
	}
	estimates := make([][]Estimate, len(shape)) // by metric and setting
	for m, v := range shape {
		columns = append(columns, Column{Name: v.Name, Unit: v.Unit, Doc: v.Doc, Digits: v.Digits})
		for _, own := range runs {
			estimates[m] = append(estimates[m], estimateMetric(v, own))
		}
	}
	t := &Table{Name: "means", Title: "Means over the seeds, with 95% confidence intervals", Columns: columns, metrics: true}
	for setting, own := range runs {
		if len(own) == 0 {
			continue
		}
		cells := append(cellsOf(s.values(setting)), len(own))
		for m := range shape {
			cells = append(cells, estimates[m][setting])
		}
		t.Add(cells...)
	}
	if len(t.Rows) == 0 {
		return
	}
	dropEmpty(t)
	t.brief = s.briefMeans(t)
	r.Tables = slices.Insert(r.Tables, 0, t)
	byName := make(means)
	for m, v := range shape {
		byName[v.Name] = estimates[m]
	}
	for _, name := range plotted {
		if m := slices.IndexFunc(shape, func(v Value) bool { return v.Name == name }); m >= 0 {
			s.addFigure(r, shape[m], estimates[m])
		}
	}
	s.addTradeOff(r, byName)
	r.Headline = s.headline(byName)
}

// metricValues returns a metric's values in those runs that have one.
func metricValues(runs []Outcome, name string) (values []float64) {
	for _, o := range runs {
		if m := slices.IndexFunc(o.Metrics, func(v Value) bool { return v.Name == name }); m >= 0 && o.Metrics[m].Value != nil {
			values = append(values, *o.Metrics[m].Value)
		}
	}
	return values
}

// dropEmpty removes the columns that have no number in any row, such as those of operations that the scenario does not
// have. That nothing has failed is a result.
func dropEmpty(t *Table) {
	for i := len(t.Columns) - 1; i >= 0; i-- {
		empty := !slices.ContainsFunc(t.Rows, func(row []any) bool {
			e, ok := row[i].(Estimate)
			return !ok || !math.IsNaN(e.Mean) && (e.Mean != 0 || slices.Contains(failures, t.Columns[i].Name))
		})
		if !empty {
			continue
		}
		t.Columns = slices.Delete(t.Columns, i, i+1)
		for j := range t.Rows {
			t.Rows[j] = slices.Delete(t.Rows[j], i, i+1)
		}
	}
}

// addFigure draws a metric against one axis, with a line for each combination of the others.
func (s Sweep) addFigure(r *Report, v Value, estimates []Estimate) {
	axis, positions, numeric := s.figureAxis()
	if axis < 0 {
		return
	}
	title := Column{Name: v.Name}.Title()
	f := &Figure{Name: "by-" + strings.ReplaceAll(v.Name, "_", "-"), Title: title, Caption: v.Doc, X: s.axisOf(axis, positions, numeric)}
	f.Y = Axis{Label: title + " [" + cmp.Or(v.Unit, "fraction") + "]", FromZero: true, Percent: isShare(v.Name)}
	if s.seeds() > 1 {
		f.Caption += "; the bars are 95% confidence intervals over the seeds"
	}
	if slices.ContainsFunc(estimates, Estimate.withheld) {
		f.Caption += "; a point has no bar if its seeds are too few"
	}
	drawn, mark := false, Curve
	if !numeric {
		mark = Dots // there is nothing between two words
	}
	for setting, e := range estimates {
		drawn = drawn || e.Mean > 0
		values := s.values(setting)
		f.addMean(lineName(s.Axes, values, axis), mark, positions[slices.Index(s.Axes[axis].Values, values[axis])], e)
	}
	if drawn {
		r.Figures = append(r.Figures, f)
	}
}

// lineName names a combination of the values but for that of one axis.
func lineName(axes []Sweeping, values []string, but int) string {
	var parts []string
	for i, v := range values {
		if i != but {
			parts = append(parts, axes[i].Path+" "+v)
		}
	}
	if len(parts) == 0 {
		return "mean"
	}
	return strings.Join(parts, ", ")
}
