package experiment

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/chordkv/chord/sim"
)

const (
	firstDetailMetric = "lookups_strict"
	graceMetric       = "grace"
	marginOf          = "margin_" // precedes the name of a percentile; see tail
)

// detailMetrics measures what the main metrics leave out. A new metric belongs at the end of this list.
func detailMetrics(res *sim.Result) []Metric {
	t := &res.Totals
	aborted := t.Lookups.Aborted + t.Puts.Aborted + t.Gets.Aborted + t.Deletes.Aborted + t.Changes.Aborted + t.Commands.Aborted
	changes := t.Changes.Done + t.Changes.Failed + t.Changes.Unknown
	joinTime := math.NaN()
	if t.Joins > 0 {
		joinTime = t.JoiningSeconds / float64(t.Joins)
	}
	grace := math.NaN()
	if res.Grace > 0 {
		grace = res.Grace.Seconds()
	}
	return slices.Concat([]Metric{
		{firstDetailMetric, "", "share of lookups that returned the true owner, reachable or not", 5, strictShare(&t.Lookups)},
		{"changes_conflicted", "", "share of changes that failed because their condition was false", 5, float64(t.Changes.Conflicts) / float64(changes)},
		{"aborted", "", "operations whose own server stopped; other metrics exclude them", 0, float64(aborted)},
		{"joining", "", "mean number of joining servers, which issue no operations", 2, t.JoiningSeconds / t.Measured.Seconds()},
		{"join_time", "s", "time spent in all joins, per finished join", 2, joinTime},
		{"gossip_bytes", "B/s", "gossip per live server, from a formula; messages and bytes exclude it", 2, gossipBytes(res)},
	},
		trafficMetrics("sent", res.Traffic, func(t sim.Traffic) uint64 { return t.Sent }),
		trafficMetrics("received", res.Traffic, func(t sim.Traffic) uint64 { return t.Received }),
		[]Metric{{graceMetric, "s", "longest actual wait before a failed server is replaced, at the end of the duration", 1, grace}},
		marginMetrics("lookup", t.Lookups.Latency), marginMetrics("put", t.Puts.Latency), marginMetrics("get", t.Gets.Latency),
		marginMetrics("delete", t.Deletes.Latency), marginMetrics("change", t.Changes.Latency), marginMetrics("command", t.Commands.Latency))
}

func marginMetrics(op string, h *hdrhistogram.Histogram) []Metric {
	p90, p99 := math.NaN(), math.NaN()
	if h != nil && h.TotalCount() > 0 {
		p90, p99 = histogramTail(h, 0.9).Margin, histogramTail(h, 0.99).Margin
	}
	const doc = "how much higher that percentile could be, given only this run's latencies"
	return []Metric{{marginOf + op + "_p90", "ms", doc, 1, p90}, {marginOf + op + "_p99", "ms", doc, 1, p99}}
}

// ofClass joins the name of a metric to that of a class, as in lookup_p50_of_home.
const ofClass = "_of_"

// byClass are the metrics that are also given for each class.
var byClass = strings.Fields(`lookups lookup_failures hops lookup_p50 lookup_p99 puts put_p50 put_p99 gets get_p50 get_p99
	command_p50 command_p99 ops_succeeded live crashes bytes received_p50`)

func classMetrics(res *sim.Result) (metrics []Metric) {
	for _, c := range res.Classes {
		traffic := slices.DeleteFunc(slices.Clone(res.Traffic), func(t sim.Traffic) bool { return t.Class != c.Name })
		for _, m := range MetricsOf(&sim.Result{Totals: c.Totals, Traffic: traffic}) {
			if slices.Contains(byClass, strings.TrimPrefix(m.Name, marginOf)) {
				m.Name, m.Doc = m.Name+ofClass+columnName(c.Name), m.Doc+"; class "+c.Name
				metrics = append(metrics, m)
			}
		}
	}
	return metrics
}

// briefTotals selects the totals that a terminal shows. Scenarios with classes get a column for each class.
func briefTotals(t *Table, classes []sim.ClassTotals) *Table {
	brief := &Table{Title: "Main totals (the report lists and explains all)", Columns: slices.Clone(t.Columns[:2]), metrics: true}
	for _, c := range classes {
		brief.Columns = append(brief.Columns, Column{Head: c.Name, Digits: t.Columns[1].Digits})
	}
	brief.Columns = append(brief.Columns, t.Columns[2])
	rows := make(map[any][]any)
	for _, row := range t.Rows {
		rows[row[0]] = row
	}
	for _, name := range mainTotals {
		if rows[name] == nil {
			continue
		}
		cells := slices.Clone(rows[name][:2])
		for _, c := range classes {
			var value any
			if row := rows[name+ofClass+columnName(c.Name)]; row != nil {
				value = row[1]
			}
			cells = append(cells, value)
		}
		brief.Add(append(cells, rows[name][2])...)
	}
	return brief
}

var mainTotals = strings.Fields(`ops_succeeded keys_unavailable keys_lost gets_failed gets_stale lookup_failures hops
	lookup_p50 lookup_p99 put_p50 put_p99 get_p50 get_p99 change_p50 command_p50 command_p99 messages bytes live crashes healed`)

func strictShare(t *sim.LookupTotals) float64 { return float64(t.Right-t.Skipped) / float64(t.Done()) }

// gossipBytes returns NaN for a run without gossip.
func gossipBytes(res *sim.Result) float64 {
	t, seconds := &res.Totals, res.Totals.Measured.Seconds()
	if !res.Scenario.Gossip.On || seconds == 0 {
		return math.NaN()
	}
	live := max(1, int(math.Round(t.NodeSeconds/seconds)))
	return res.Scenario.Gossip.Cost(live, float64(t.Joins)/seconds, float64(t.Leaves+t.Crashes)/seconds).Total()
}

// trafficMetrics returns percentiles of the servers' rates. Servers are weighted by their uptime, because one that
// crashes just after its join has an extreme rate.
func trafficMetrics(direction string, hosts []sim.Traffic, bytes func(sim.Traffic) uint64) []Metric {
	rate := func(t sim.Traffic) float64 { return float64(bytes(t)) / t.Up.Seconds() }
	hosts = slices.DeleteFunc(slices.Clone(hosts), func(t sim.Traffic) bool { return t.Up == 0 })
	slices.SortFunc(hosts, func(a, b sim.Traffic) int { return cmp.Compare(rate(a), rate(b)) })
	total := 0.0
	for _, t := range hosts {
		total += t.Up.Seconds()
	}
	quantile := func(q float64) float64 {
		sum := 0.0
		for _, t := range hosts {
			sum += t.Up.Seconds()
			if sum >= q*total {
				return rate(t)
			}
		}
		return math.NaN()
	}
	doc := "estimated bytes " + direction + " by a server, excluding gossip, "
	return []Metric{
		{direction + "_p50", "B/s", doc + "median", 1, quantile(0.5)},
		{direction + "_p90", "B/s", doc + "90th percentile", 1, quantile(0.9)},
		{direction + "_p99", "B/s", doc + "99th percentile", 1, quantile(0.99)},
	}
}
