package experiment

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
)

// This file contains what the report of a sweep begins with: the headline, the trade-off figure and the main results.

// means holds the estimate of each metric for each setting of a sweep.
type means map[string][]Estimate

// headline states the range of the main result and of the traffic, with the settings at both ends.
func (s Sweep) headline(m means) string {
	var parts []string
	for _, c := range []struct {
		metrics []string // the first one that the runs have is stated
		text    func(float64) string
	}{
		{[]string{"lookup_failures", "commands_done", "gets_done", "puts_done", "changes_done"}, percent},
		{[]string{"maintenance", "messages"}, func(x float64) string { return significant(x, 3) }},
	} {
		if i := slices.IndexFunc(c.metrics, m.has); i >= 0 {
			parts = append(parts, s.rangeOf(subjects[c.metrics[i]], m[c.metrics[i]], c.text, len(parts) == 0))
		}
	}
	if m.has("gossip_bytes") {
		parts = append(parts, "Messages exclude gossip, whose traffic gossip_bytes estimates.")
	}
	return strings.Join(parts, " ")
}

var subjects = map[string]string{
	"lookup_failures": "Lookup failures",
	"commands_done":   "The share of Redis commands that succeeded",
	"gets_done":       "The share of gets that succeeded",
	"puts_done":       "The share of puts that succeeded",
	"changes_done":    "The share of changes that succeeded",
	"maintenance":     "Maintenance messages per server per second",
	"messages":        "Messages per server per second",
}

func (m means) has(metric string) bool {
	return slices.ContainsFunc(m[metric], func(e Estimate) bool { return !math.IsNaN(e.Mean) })
}

// rangeOf returns a sentence about the least and the greatest of the estimates. At least one must have a mean.
func (s Sweep) rangeOf(subject string, estimates []Estimate, text func(float64) string, named bool) string {
	least, most := -1, -1
	for i, e := range estimates {
		if math.IsNaN(e.Mean) {
			continue
		}
		if least < 0 || e.Mean < estimates[least].Mean {
			least = i
		}
		if most < 0 || e.Mean > estimates[most].Mean {
			most = i
		}
	}
	low, high := text(estimates[least].Mean), text(estimates[most].Mean)
	if low == high {
		return fmt.Sprintf("%s: %s with every setting.", subject, low)
	}
	if named {
		low, high = low+" ("+s.settingName(least)+")", high+" ("+s.settingName(most)+")"
	}
	return fmt.Sprintf("%s ranged from %s to %s.", subject, low, high)
}

// addTradeOff draws lookup failures against the maintenance traffic that was spent on avoiding them. Each line follows
// the values of one protocol parameter.
func (s Sweep) addTradeOff(r *Report, m means) {
	axis := slices.IndexFunc(s.Axes, func(a Sweeping) bool { return strings.HasPrefix(a.Path, "node.") && len(a.Values) > 1 })
	if axis < 0 || !m.has("maintenance") || !slices.ContainsFunc(m["lookup_failures"], func(e Estimate) bool { return e.Mean > 0 }) {
		return
	}
	f := &Figure{
		Name: "trade-off", Title: "lookup failures against maintenance traffic",
		Caption: fmt.Sprintf("Each line has one point for each value of %s (%s).", s.Axes[axis].Path, strings.Join(s.Axes[axis].Values, ", ")),
		X:       Axis{Label: "maintenance [messages per server per second]"},
		Y:       Axis{Label: "lookup failures" + fractionUnit, FromZero: true, Percent: true},
	}
	for setting, e := range m["lookup_failures"] {
		f.addMean(lineName(s.Axes, s.values(setting), axis), Curve, m["maintenance"][setting].Mean, e)
	}
	r.Figures = slices.Insert(r.Figures, min(1, len(r.Figures)), f)
}

// addMean adds a point to the named line, which it creates if necessary and keeps sorted by X. It ignores NaN.
func (f *Figure) addMean(name string, mark Mark, x float64, y Estimate) {
	if math.IsNaN(x) || math.IsNaN(y.Mean) {
		return
	}
	i := slices.IndexFunc(f.Lines, func(l *Line) bool { return l.Name == name })
	if i < 0 {
		i = len(f.Lines)
		f.AddLine(name, Ours, mark)
	}
	l := f.Lines[i]
	l.AddEstimate(x, y)
	last := &l.Points[len(l.Points)-1]
	last.Low = max(0, last.Low) // no metric is negative
	slices.SortStableFunc(l.Points, func(a, b XY) int { return cmp.Compare(a.X, b.X) })
}

// mainMetrics are the columns that a terminal shows of the means, in this order.
var mainMetrics = []string{
	"lookup_failures", "maintenance", "lookups_rerouted", "hops", "lookup_p99",
	"puts_done", "put_p99", "gets_done", "gets_stale", "get_p99", "deletes_done", "changes_done", "commands_done", "command_p99",
	"ops_succeeded", "keys_unavailable", "keys_lost", "messages", "gossip_bytes", "healed",
}

// briefMeans selects the main metrics from the table of means, and shortens the headings of the swept fields.
func (s Sweep) briefMeans(t *Table) *Table {
	find := func(name string) int {
		return slices.IndexFunc(t.Columns, func(c Column) bool { return c.Name == name })
	}
	var keep []int
	for i := range max(1, len(s.Axes)) { // without axes, the number of runs identifies the only row
		keep = append(keep, i)
	}
	for _, name := range mainMetrics {
		if i := find(name); i >= len(s.Axes) && (name != "messages" || find("maintenance") < 0) {
			keep = append(keep, i)
		}
	}
	brief := &Table{Title: t.Title + " (the report has all metrics)", Rows: make([][]any, len(t.Rows)), metrics: true}
	for _, i := range keep {
		brief.Columns = append(brief.Columns, t.Columns[i])
		for n, row := range t.Rows {
			brief.Rows[n] = append(brief.Rows[n], row[i])
		}
	}
	for i, a := range s.Axes {
		brief.Columns[i].Head = s.shortName(a)
	}
	return brief
}

// shortName returns the last element of an axis's path, or the whole path if that element is ambiguous.
func (s Sweep) shortName(a Sweeping) string {
	if slices.ContainsFunc(s.Axes, func(b Sweeping) bool { return b.Path != a.Path && b.field() == a.field() }) {
		return a.Path
	}
	return a.field()
}

func (s Sweep) settingName(setting int) string {
	values := s.values(setting)
	for i, a := range s.Axes {
		values[i] = s.shortName(a) + " " + values[i]
	}
	return strings.Join(values, ", ")
}
