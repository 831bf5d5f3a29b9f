package realrun

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/chordkv/chord/sim/experiment"
)

// metrics describes the results of history.measure.
var metrics = []struct {
	name, doc    string
	count, drawn bool
}{
	{name: "operations", doc: "puts and gets", count: true},
	{name: "failed", doc: "failed operations, including stale reads", count: true, drawn: true},
	{name: "stale", doc: "gets that missed an acknowledged write", count: true},
	{name: "slow", doc: "operations that succeeded after more than 1 s", count: true},
	{name: "keys", doc: "keys with an acknowledged write", count: true},
	{name: "lost", doc: "keys without their last acknowledged write, at the end", count: true},
	{name: "unavailable", doc: "unavailable keys, at the end", count: true},
	{name: "lookups", doc: "lookups", count: true},
	{name: "lookups_failed", doc: "lookups that returned no owner", count: true},
	{name: "hops", doc: "answered RPCs per lookup", drawn: true},
	{name: "ring_rpcs", doc: "ring maintenance RPCs per second", drawn: true},
	{name: "election_rpcs", doc: "election RPCs per second", drawn: true},
	{name: "repair_rpcs", doc: "RPCs that compare replicas, per second", drawn: true},
	{name: "hello_rpcs", doc: "handshakes and probes per second"},
}

// Compare returns a report that shows a real run beside the simulated runs of its scenario.
func Compare(played *Run, simulated []*Recording) *experiment.Report {
	runs, names := []*history{&played.history}, []string{"real"}
	for _, r := range simulated {
		runs, names = append(runs, &r.history), append(names, fmt.Sprint("seed_", r.scenario.Seed))
	}
	total := played.measure(0, len(played.samples)-1)
	report := &experiment.Report{
		Headline: fmt.Sprintf("On real servers, %.0f of %.0f lookups failed.", total["lookups_failed"], total["lookups"]),
		Summary:  "The real run began at " + played.began.Format(time.RFC3339Nano) + ".",
	}
	if total["operations"] > 0 || len(played.readBack) > 0 {
		report.Headline = fmt.Sprintf("On real servers, %.0f of %.0f puts and gets failed. At the end, %d of %d keys had lost an acknowledged write, and %d were unavailable.",
			total["failed"], total["operations"], played.keys.Lost, len(played.readBack), played.keys.Unavailable)
	}
	if warning := played.load.warning(); warning != "" {
		report.AddNote(warning)
	}
	if err := played.Err(); err != nil {
		report.AddNote("The real run failed: " + err.Error())
	}
	report.AddNote("The scenario's network and disk latencies apply only to the simulated runs.")
	addComparison(report, runs, names)
	addFigures(report, runs)
	addFailures(report, played)
	return report
}

func addComparison(report *experiment.Report, runs []*history, names []string) {
	columns := []experiment.Column{{Name: "metric", Of: experiment.Given, Doc: "name of the metric"}}
	var totals []map[string]float64
	for i, run := range runs {
		columns = append(columns, experiment.Column{Name: names[i], Digits: -3, Doc: "value for the whole ring, after the warm-up"})
		totals = append(totals, run.measure(0, len(run.samples)-1))
	}
	table := report.AddTable("comparison", "Real and simulated", append(columns,
		experiment.Column{Name: "ratio", Digits: 2, Doc: "real value divided by the mean of the simulated values"},
		experiment.Column{Name: "meaning", Doc: "what the metric measures"})...)
	for _, m := range metrics {
		row := []any{m.name}
		for _, total := range totals {
			if m.count {
				row = append(row, int(total[m.name]))
			} else {
				row = append(row, total[m.name])
			}
		}
		mean, ratio := 0.0, math.NaN()
		for _, total := range totals[1:] {
			mean += total[m.name] / float64(len(totals)-1)
		}
		if mean > 0 {
			ratio = totals[0][m.name] / mean
		}
		table.Add(append(row, ratio, m.doc)...)
	}
}

// addFigures draws the real run and the simulated run that it repeats.
func addFigures(report *experiment.Report, runs []*history) {
	for _, m := range metrics {
		if !m.drawn {
			continue
		}
		figure := report.AddFigure(strings.ReplaceAll(m.name, "_", "-"), strings.ToUpper(m.doc[:1])+m.doc[1:],
			experiment.Axis{Label: "time [s]"}, experiment.Axis{Label: m.name, FromZero: true})
		for i, name := range []string{"real", "simulated"} {
			line := figure.AddLine(name, experiment.Ours, experiment.Curve)
			for k, end := range sampleTimes(runs[i].scenario)[1:] {
				line.Add(end.Seconds(), runs[i].measure(k, k+1)[m.name])
			}
		}
	}
}

func addFailures(report *experiment.Report, played *Run) {
	table := report.AddTable("failures", "Failures of the real run",
		experiment.Column{Name: "begin", Unit: "s", Doc: "when the operation was due"},
		experiment.Column{Name: "end", Unit: "s", Doc: "when the operation ended"},
		experiment.Column{Name: "op", Doc: "kind of operation"},
		experiment.Column{Name: "key", Doc: "key of the operation"},
		experiment.Column{Name: "error", Doc: "why the operation failed"})
	table.FileOnly = true
	for _, op := range slices.Concat(played.ops, played.readBack) {
		switch {
		case op.Stale && op.Result.Found:
			table.Add(op.Begin, op.End, op.Kind, string(op.Key), "stale value")
		case op.Stale:
			table.Add(op.Begin, op.End, op.Kind, string(op.Key), "not found")
		case failed(op):
			table.Add(op.Begin, op.End, op.Kind, string(op.Key), op.Err.Error())
		}
	}
}
