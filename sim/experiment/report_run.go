package experiment

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/sim"
	"github.com/chordkv/chord/sim/internal/nearestrank"
)

// Simulate runs the scenario with sim.Run and reports progress to the given [Point], which tracks one simulation. The
// last argument is an optional function that may modify the simulator's options before the run starts. If one of the
// scenario's invariant checks was enabled but never or almost never active, Simulate returns the result together with a
// *sim.UncheckedError.
func Simulate(ctx context.Context, s sim.Scenario, at *Point, prepare func(*sim.Options)) (*sim.Result, error) {
	return SimulateObserved(ctx, s, at, sim.Observer{Prepare: prepare})
}

// SimulateObserved is like [Simulate], but takes a whole observer. It replaces the observer's Tick callback.
func SimulateObserved(ctx context.Context, s sim.Scenario, at *Point, observer sim.Observer) (*sim.Result, error) {
	at.Span(s.Duration + s.Heal)
	observer.Tick = func(now time.Duration, stats sim.Stats) { at.At(now, stats.Steps) }
	res, err := sim.Run(ctx, s, observer)
	if res != nil {
		at.At(res.End, res.Stats.Steps)
		if err == nil {
			err = res.Unchecked()
		}
	}
	return res, err
}

// Metric is one summary value of a scenario run.
type Metric struct {
	Name   string // lower-case words with underscores
	Unit   string
	Doc    string
	Digits int
	Value  float64 // NaN if the run has no such value
}

// plotted are the metrics that sweeps draw, the most important first. The others are only in the tables.
var plotted = []string{
	"lookup_failures", "lookups_rerouted", "maintenance", "hops", "lookup_p50", "lookup_p99", "timeouts",
	"commands_done", "puts_done", "gets_done", "get_p50", "put_p50", "puts_failed", "puts_unknown", "gets_failed", "gets_stale",
	"ops_succeeded", "mean_unavailable", "keys_unavailable", "keys_lost",
	"bytes", "healed", "lookups_right", "lookups_wrong", "lookups_failed",
}

// failures are the metrics of what went wrong, which a sweep lists even if they are 0.
var failures = []string{"lookup_failures", "lookups_rerouted", "lookups_wrong", "lookups_failed", "puts_failed", "puts_unknown", "gets_failed", "gets_stale", "keys_unavailable", "keys_lost"}

// MetricsOf returns the metrics of a run. Runs with the same classes have the same metrics in the same order. A metric
// excludes the run's warm-up and final recovery period, unless the metric's Doc field says otherwise. Metrics of operations also exclude
// preloads and aborted operations. Proportions are given as fractions from 0 to 1.
func MetricsOf(res *sim.Result) []Metric {
	t := &res.Totals
	lookups := float64(t.Lookups.Done())
	m := []Metric{
		{"lookups", "", "finished lookups", 0, lookups},
		{"lookups_right", "", "share of lookups that returned the correct owner among the reachable nodes", 5, float64(t.Lookups.Right) / lookups},
		{"lookups_wrong", "", "share of lookups that returned a wrong node", 5, float64(t.Lookups.Wrong) / lookups},
		{"lookups_failed", "", "share of lookups that returned no owner", 5, float64(t.Lookups.Failed) / lookups},
		{"hops", "calls", "successful RPCs per answered lookup, mean", 3, meanOf(t.Lookups.Hops)},
		{"timeouts", "calls", "unanswered RPCs per answered lookup, mean", 3, meanOf(t.Lookups.Timeouts)},
	}
	m = append(m, latencyMetrics("lookup", t.Lookups.Latency)...)
	for _, op := range []struct {
		name string
		of   *sim.OpTotals
	}{{"put", &t.Puts}, {"get", &t.Gets}, {"delete", &t.Deletes}, {"change", &t.Changes}, {"command", &t.Commands}} {
		all := float64(op.of.Done + op.of.Unknown + op.of.Failed)
		m = append(m,
			Metric{op.name + "s", "", "finished " + op.name + "s", 0, all},
			Metric{op.name + "s_done", "", "share of these operations that succeeded", 5, float64(op.of.Done) / all},
			Metric{op.name + "s_failed", "", "share of these operations that failed", 5, float64(op.of.Failed) / all},
			Metric{op.name + "s_unknown", "", "share of these operations with an unknown outcome", 5, float64(op.of.Unknown) / all},
		)
		if op.name == "get" {
			m = append(m, Metric{"gets_stale", "", "share of successful gets that were stale", 7, float64(op.of.Stale) / float64(op.of.Judged)})
		}
		m = append(m, latencyMetrics(op.name, op.of.Latency)...)
	}
	m = append(m,
		Metric{"messages", "1/s", "messages sent per live server, excluding gossip and clients", 3, t.MessagesPerNode()},
		Metric{"bytes", "B/s", "estimated bytes sent per live server, excluding gossip, clients, and real encodings and headers", 2, t.BytesPerNode()},
		Metric{"live", "", "mean number of live servers, excluding those that are joining", 1, t.NodeSeconds / t.Measured.Seconds()},
		Metric{"joins", "", "servers that finished joining or restarting", 0, float64(t.Joins)},
		Metric{"leaves", "", "servers that finished a graceful leave", 0, float64(t.Leaves)},
		Metric{"crashes", "", "servers that crashed", 0, float64(t.Crashes)},
		Metric{"healed", "s", "time to recover after the faults ended, from the last fault or churn event", 1, healedSeconds(res)},
		Metric{"steps", "", "events executed in the whole run", 0, float64(res.Stats.Steps)},
	)
	m = append(append(m, coverageMetrics(res.Checked)...),
		Metric{"lookup_failures", "", "share of lookups that returned a wrong node or no owner", 5, float64(t.Lookups.Wrong+t.Lookups.Failed) / lookups},
		Metric{"lookups_rerouted", "", "share of answered lookups with at least one unanswered RPC", 5, rerouted(t.Lookups.Timeouts)},
		Metric{"maintenance", "1/s", "messages sent per live server, excluding gossip and the workload's lookups", 3, maintenance(res)},
	)
	return slices.Concat(m, keyMetrics(res), detailMetrics(res), classMetrics(res))
}

// meanOf returns NaN for an empty tally.
func meanOf(t sim.Tally) float64 { return float64(t.Sum()) / float64(t.Count()) }

func rerouted(timeouts sim.Tally) float64 {
	if timeouts.Count() == 0 {
		return math.NaN()
	}
	return float64(timeouts.Count()-timeouts[0]) / float64(timeouts.Count())
}

// maintenance returns NaN for a workload that has operations on keys, because their messages are not counted apart.
func maintenance(res *sim.Result) float64 {
	if slices.ContainsFunc(res.Scenario.Workload, func(w sim.Workload) bool { return w.Op != sim.OpLookup }) {
		return math.NaN()
	}
	t := &res.Totals
	return float64(t.Sent.Messages-t.Lookups.Sent.Messages) / t.NodeSeconds
}

func latencyMetrics(op string, h *hdrhistogram.Histogram) []Metric {
	quantile := func(p int64) float64 {
		if h == nil || h.TotalCount() == 0 {
			return math.NaN()
		}
		return float64(nearestrank.Percentile(h, p)) / 1000 // microseconds
	}
	return []Metric{
		{op + "_p50", "ms", op + " latency without failures, median", 1, quantile(50)},
		{op + "_p90", "ms", op + " latency without failures, 90th percentile", 1, quantile(90)},
		{op + "_p99", "ms", op + " latency without failures, 99th percentile", 1, quantile(99)},
	}
}

func healedSeconds(res *sim.Result) float64 {
	if res.Scenario.Heal == 0 || res.Healed == 0 {
		return math.NaN()
	}
	return res.Healed.Round(time.Millisecond).Seconds()
}

// OfRun builds the report for a simulator run. The second argument is the error that the run returned, or nil if all
// checks passed.
func OfRun(res *sim.Result, failed error) *Report {
	r := &Report{Headline: runHeadline(res), Summary: runSummary(res, failed)}
	if r.Gaps = gapsOf(res); len(r.Gaps) > 0 {
		r.Headline = "The run differs from its scenario: " + listGaps(r.Gaps) + ". " + r.Headline
	}
	var unchecked *sim.UncheckedError
	switch {
	case errors.Is(failed, context.Canceled):
	case errors.As(failed, &unchecked):
		r.Headline = "A check was never active. " + r.Headline
	case failed != nil:
		r.Headline = "A check failed. " + r.Headline
	}
	t := r.AddTable("totals", "Totals",
		Column{Name: "metric", Of: Given, Doc: "name of the metric"},
		Column{Name: "value", Digits: -3, Doc: "value over the measured part of the run"},
		Column{Name: "unit", Doc: "unit of the value"},
		Column{Name: "meaning", Doc: "what the metric measures"},
	)
	t.metrics = true
	for _, m := range MetricsOf(res) {
		if !math.IsNaN(m.Value) && (m.Value != 0 || m.Digits != 0) {
			t.Add(m.Name, shownValue(m), m.Unit, m.Doc)
		}
	}
	t.brief = briefTotals(t, res.Classes)
	for _, note := range res.Scenario.Notes() {
		r.AddNote("Cut short by the end of the run: " + note + ".")
	}
	addWarnings(r, res.Scenario.Warnings())
	addEffects(r, res.Effects)
	addMessages(r, res)
	listParameters(r, []node.Config{res.Scenario.Node}, []time.Duration{res.Grace})
	addHops(r, res)
	addRing(r, res.Ring)
	addRows(r, res)
	return r
}

// shownValue is a whole number where the metric counts.
func shownValue(m Metric) any {
	if m.Digits == 0 {
		return int64(m.Value)
	}
	return m.Value
}

func addMessages(r *Report, res *sim.Result) {
	wired := res.Stats.Total().Wired > 0
	columns := []Column{
		{Name: "method", Of: Given, Doc: "RPC method"},
		{Name: "requests", Doc: "sent in the whole run"},
		{Name: "answers", Head: "responses", Doc: "sent in the whole run"},
		{Name: "timeouts", Doc: "RPCs that timed out"},
		{Name: "bytes", Unit: "B", Doc: "estimated size of requests and responses: 20 bytes per message, 4 per node that a message names, plus keys and values; excludes real encodings and headers"},
	}
	if wired {
		columns = append(columns,
			Column{Name: "wired", Doc: "messages that were encoded as protobuf"},
			Column{Name: "wire_bytes", Unit: "B", Doc: "size of the messages that were encoded as protobuf, without gRPC framing"})
	}
	t := r.AddTable("messages", "Messages", columns...)
	t.brief = &Table{}
	for m := range sim.Methods {
		q, a := res.Stats.Requests[m], res.Stats.Answers[m]
		if q.Messages == 0 {
			continue
		}
		cells := []any{sim.Method(m).String(), q.Messages, a.Messages, res.Stats.Timeouts[m], q.Bytes + a.Bytes}
		if wired {
			cells = append(cells, q.Wired+a.Wired, q.WireBytes+a.WireBytes)
		}
		t.Add(cells...)
	}
}

// addRows adds the series, and the figures that can be drawn of it.
func addRows(r *Report, res *sim.Result) {
	var columns []Column
	for _, c := range sim.Columns() {
		columns = append(columns, Column{Name: c.Name, Unit: c.Unit, Doc: c.Doc})
	}
	columns[0].Of = Given
	s := r.AddSeries("series", "Time series of the run", columns...)
	for _, row := range res.Rows {
		values := make([]float64, 0, len(columns))
		for _, c := range sim.Columns() {
			values = append(values, c.Of(row))
		}
		s.Add(values...)
	}
	others := len(r.Figures)
	addKeys(r, s, res)
	for _, f := range []struct {
		name, title, label string
		columns            []string
		scale              float64
	}{
		{"processes", "Live servers", "servers", []string{"live"}, 1},
		{"churn", "Joins, leaves and crashes", "per interval", []string{"joins", "leaves", "crashes"}, 1},
		{"lookups", "Lookups", "per interval", []string{"lookups_right", "lookups_wrong", "lookups_failed"}, 1},
		{"lookup-latency", "Lookup latency", "ms", []string{"lookup_p50", "lookup_p90", "lookup_p99"}, 1000},
		{"operations", "Puts, gets and deletes", "per interval", []string{"ops_done", "ops_unknown", "ops_failed"}, 1},
		{"operation-latency", "Latency of key operations", "ms", []string{"op_p50", "op_p90", "op_p99"}, 1000},
		{"traffic", "RPC traffic per live server, without gossip and headers", "B/s", []string{"bytes", "wire_bytes"}, 1},
	} {
		addTimeline(r, s, f.name, f.title, f.label, f.columns, f.scale)
	}
	markEpisodes(r.Figures[others:], s, res.Episodes)
}

// addTimeline draws columns of a series over time, those that are not 0 throughout.
func addTimeline(r *Report, s *Series, name, title, label string, columns []string, scale float64) {
	unit, per := timeUnit(s)
	f := &Figure{Name: name, Title: title, X: Axis{Label: "virtual time [" + unit + "]"}, Y: Axis{Label: label, FromZero: true}}
	for i, c := range s.Columns {
		for _, want := range columns {
			if c.Name != want || !nonzero(s.Rows, i) {
				continue
			}
			l := f.AddLine(c.Title(), Ours, Curve)
			for _, row := range s.Rows {
				l.Add(row[0]/per, scale*row[i])
			}
		}
	}
	if len(f.Lines) > 0 {
		r.Figures = append(r.Figures, f)
	}
}

// timeUnit is the unit in which the time of a series, which is in seconds, reads best.
func timeUnit(s *Series) (name string, seconds float64) {
	last := 0.0
	if n := len(s.Rows); n > 0 {
		last = s.Rows[n-1][0]
	}
	switch end := time.Duration(last * float64(time.Second)); {
	case end >= 5*time.Hour:
		return "h", 3600
	case end >= 5*time.Minute:
		return "min", 60
	}
	return "s", 1
}

// nonzero reports whether a column is other than 0 anywhere.
func nonzero(rows [][]float64, column int) bool {
	for _, row := range rows {
		if x := row[column]; x != 0 && !math.IsNaN(x) {
			return true
		}
	}
	return false
}

func runSummary(res *sim.Result, failed error) string {
	var parts []string
	var unchecked *sim.UncheckedError
	switch {
	case errors.As(failed, &unchecked):
		parts = append(parts, "Not checked: "+failed.Error()+".")
	case failed != nil:
		cause, _, _ := strings.Cut(failed.Error(), "\n") // the other lines describe virtual nodes, and can fill pages
		parts = append(parts, "A check failed: "+cause+".")
	case res.Scenario.Heal > 0:
		parts = append(parts, recoveryText(res))
	}
	for _, text := range []string{CoverageText(res.Checked), AnswersOf(&res.Totals).String()} {
		if text != "" {
			parts = append(parts, text)
		}
	}
	parts = append(parts, fmt.Sprintf("%s of virtual time, %s events, checksum %016x.", res.End.Round(time.Millisecond), groupDigits(int64(res.Stats.Steps)), res.Checksum))
	return strings.Join(parts, " ")
}
