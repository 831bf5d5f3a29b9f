package experiment_test

import (
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/sim"
	"github.com/chordkv/chord/sim/experiment"
	"github.com/chordkv/chord/sim/replay"
)

// The tests named TestInstrument... check what the simulator measures, not the protocol.

const fastNetwork = "network: {latency: {model: constant, mean: 1ms}}\n"

func scenarioOf(t *testing.T, text string, changes ...string) sim.Scenario {
	t.Helper()
	s, err := sim.ParseScenario("test.yaml", []byte(text))
	if err == nil {
		s, err = experiment.With(s, changes...)
	}
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func resultOf(t *testing.T, s sim.Scenario, o sim.Observer) *sim.Result {
	t.Helper()
	res, err := sim.Run(t.Context(), s, o)
	if err != nil {
		t.Fatal(err)
	}
	return res
}

func metricOf(res *sim.Result, name string) float64 {
	all := experiment.MetricsOf(res)
	return all[slices.IndexFunc(all, func(m experiment.Metric) bool { return m.Name == name })].Value
}

func inputFile(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "input.csv")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func wantNear(t *testing.T, what string, got, want, tolerance float64) {
	t.Helper()
	if !(math.Abs(got-want) <= tolerance) {
		t.Errorf("%s: got %.6g, want %.6g ± %.3g", what, got, want, tolerance)
	}
}

// eventful loses keys, and has operations with every outcome.
const eventful = `
nodes: 6
duration: 40s
warmup: 2s
node: {replicas: 1}
disk: {sync-interval: 10s}
churn: [{kind: sessions, on: {mean: 20s}, off: {mean: 2s}, absent: 0.2}]
faults: [{kind: pause, count: 2, at: 10s, for: 12s}]
workload:
  - {op: put, rate: 10, keys: 20, preload: 4s, timeout: 2s}
  - {op: get, rate: 10, keys: 20, retries: 2, timeout: 2s}
  - {op: cas, rate: 5, keys: 2}
  - {op: lookup, rate: 2, per: node, timeout: 3s}
`

func TestInstrumentIgnoresObservation(t *testing.T) {
	same := func(what string, got, want *sim.Result) {
		t.Helper()
		for _, m := range experiment.MetricsOf(want) {
			if x := metricOf(got, m.Name); fmt.Sprint(x) != fmt.Sprint(m.Value) {
				t.Errorf("%s changes %s from %v to %v", what, m.Name, m.Value, x)
			}
		}
	}
	run := func(text string, changes ...string) *sim.Result {
		return resultOf(t, scenarioOf(t, text, changes...), sim.Observer{})
	}
	want := run(eventful)
	if metricOf(want, "keys_lost") == 0 || metricOf(want, "mean_unavailable") == 0 {
		t.Fatal("the scenario harms no key")
	}
	for _, change := range []string{"series=700ms", "series=1m"} {
		same(change, run(eventful, change), want)
	}
	same("recording", resultOf(t, want.Scenario, replay.NewRecorder(want.Scenario).Observe(sim.Observer{})), want)

	const stated = "nodes: 6\nvnodes: 1\nduration: 2s\nworkload: [{op: put, rate: 10, keys: 9}]\nnode:\n  replicas: 3\n"
	same("--set", run(stated, "node.peer-to-peer=true"), run(stated+"  peer-to-peer: true"))
	same("--set", run(stated, "preset=chordd"), run(stated+"preset: chordd"))
}

// The time to recover depends neither on the calm that follows, nor on the checks.
func TestInstrumentRecovery(t *testing.T) {
	const text = "nodes: 30\npreset: paper\nheal: 30m\nfaults: [{kind: crash, count: 8, at: 5s, for: 50s}]\n"
	want := metricOf(resultOf(t, scenarioOf(t, text, "duration=55s"), sim.Observer{}), "healed")
	if want < 20 {
		t.Fatalf("the ring recovered within %v s, which is too fast for this test", want)
	}
	for _, change := range []string{"duration=70s", "duration=10m"} {
		wantNear(t, change, metricOf(resultOf(t, scenarioOf(t, text, change), sim.Observer{}), "healed"), want, 2+want/20)
	}
	calm := scenarioOf(t, "nodes: 4\nduration: 5s\nheal: 1m\nchecks: {data: true}\nworkload: [{op: put, rate: 9, keys: 50}]")
	wantNear(t, "no fault", metricOf(resultOf(t, calm, sim.Observer{}), "healed"), 0, 0)
}

// formula is a metric whose value follows from the scenario.
type formula struct {
	metric          string
	want, tolerance float64
}

// poisson allows four standard deviations.
func poisson(metric string, mean float64) formula { return formula{metric, mean, 4 * math.Sqrt(mean)} }

func wantFormulas(t *testing.T, text string, formulas ...formula) *sim.Result {
	t.Helper()
	res := resultOf(t, scenarioOf(t, fastNetwork+text), sim.Observer{})
	for _, f := range formulas {
		wantNear(t, text+"\n"+f.metric, metricOf(res, f.metric), f.want, f.tolerance)
	}
	return res
}

// A graceful leave hands the node's range to its successor, so a lookup that returns the successor is correct.
func TestInstrumentGracefulLeaves(t *testing.T) {
	res := resultOf(t, scenarioOf(t, `nodes: 12
duration: 10s
node: {replicas: 1}
network: {latency: {model: constant, mean: 200ms}} # so that many lookups meet a handover
churn: [{kind: poisson, leaves: 0.5}]
workload: [{op: lookup, rate: 50}]`), sim.Observer{})
	if res.Totals.Leaves == 0 {
		t.Fatal("no server left")
	}
	wantNear(t, "lookups_strict", metricOf(res, "lookups_strict"), 1, 0)
}

func TestInstrumentConflictsAreNoOutage(t *testing.T) {
	for _, op := range []string{"cas", "bank"} {
		res := wantFormulas(t, "nodes: 4\nduration: 3s\nplacement: slot\nworkload: [{rate: 200, keys: 1, from: 2s, op: "+op+"}]", formula{"ops_succeeded", 1, 0})
		if res.Totals.Changes.Conflicts+res.Totals.Commands.Conflicts == 0 {
			t.Errorf("%s: no operation had a conflict", op)
		}
	}
}

func TestInstrumentOutages(t *testing.T) {
	const ring = "nodes: 3\nduration: 20s\nseries: 2s\nworkload: [{op: put, rate: 20, keys: 300, preload: 2s, timeout: 200ms}]\n"
	for _, fault := range []string{"crash, count: 2", "crash, count: 3", "pause, count: 3", "partition, shares: [0.4, 0.3, 0.3]"} {
		res := wantFormulas(t, ring+"faults: [{at: 11s, kind: "+fault+"}]",
			poisson("puts", 360), formula{"ops_succeeded", 0.5, 0.1}, formula{"mean_unavailable", 0.45, 0.001}, formula{"keys_unavailable", 1, 0})
		for _, c := range sim.Columns() {
			if x := c.Of(res.Rows[7]); strings.HasPrefix(c.Name, "op_p") && !math.IsNaN(x) {
				t.Errorf("%s: %s is %v during the outage, want no value", fault, c.Name, x)
			}
		}
	}
	// Requests that wait at a paused server are not forgotten when it crashes.
	wantFormulas(t, ring+"faults: [{kind: pause, count: 3, at: 11s}, {kind: crash, count: 3, at: 19s}]", formula{"ops_succeeded", 0.5, 0.1})
	wantFormulas(t, ring+"faults: [{kind: partition, nodes: [3]}]", formula{"ops_succeeded", 1, 0})
	// A crash without a sync loses all keys, however soon they are written again.
	wantFormulas(t, `nodes: 1
duration: 50m
node: {replicas: 1}
disk: {sync-interval: 100s}
faults: [{kind: crash, count: 1, at: 106s, for: 1ms}]
workload: [{op: put, rate: 30, keys: 5, from: 101s, until: 114s}]`, formula{"keys_lost", 1, 0})
}

func TestInstrumentChurnRates(t *testing.T) {
	testtier.FullOnly(t)
	check := func(text string, formulas ...formula) {
		t.Helper()
		res := wantFormulas(t, "crash: process\n"+text, formulas...)
		if gaps := experiment.OfRun(res, nil).Gaps; len(gaps) > 0 {
			t.Errorf("%s\ngot the gaps %v", text, gaps)
		}
	}
	// The run is much shorter than a session, so the rates are right only if they start in the steady state.
	for _, kind := range []string{"exponential", "constant", "pareto, shape: 2", "weibull, shape: 0.5", "weibull, shape: 3", "lognormal, shape: 1.5"} {
		check(fmt.Sprintf("nodes: 2000\nduration: 20s\npreset: paper\nchurn: [{kind: sessions, stable: 0.25, absent: 0.5, on: {mean: 150s, kind: %s}, off: {mean: 150s, kind: %[1]s}}]", kind),
			poisson("crashes", 1500*20/300), formula{"live", 500 + 750, 50})
	}
	check("nodes: 16\nchurn: [{kind: poisson, crashes: 0.1, leaves: 0.1, off: {mean: 20s}}]",
		poisson("crashes", 60), poisson("leaves", 60), formula{"live", 16 - 0.2*20, 1.5})
	check("nodes: 5\nduration: 1m\nchurn: [{kind: poisson, joins: 1}]", poisson("joins", 60))
	check("nodes: 5\nchurn: [{kind: poisson, crashes: 0}]", formula{"live", 5, 0})
	check("nodes: 12\ngroups: 6\nchurn: [{kind: groups, interval: 10s, off: {mean: 3s}}]",
		formula{"crashes", 12 * 600 / 63., 60}, formula{"live", 12 * 60 / 63., 0.4})
	check("nodes: 5\nduration: 100s\nchurn: [{kind: flash-crowd, count: 10, within: 10s, stay: {kind: constant, mean: 50s}}]",
		formula{"crashes", 10, 0}, formula{"live", 10, 0.2})
	check("nodes: 4\nchurn: [{kind: nights, on: {kind: constant, mean: 150s}, off: {kind: constant, mean: 50s}}]",
		formula{"crashes", 12, 0}, formula{"live", 3, 0.2})
	for _, churn := range []string{"sessions, on: {mean: 1m}", "poisson, crashes: 0.1", "groups, interval: 15s"} {
		check("nodes: 12\ngroups: 6\nwarmup: 3m\nduration: 4m\nchurn: [{until: 1m, off: {kind: constant, mean: 30s}, kind: "+churn+"}]", formula{"live", 12, 0})
	}
	for seed := range 4 {
		check(fmt.Sprintf("seed: %d\nnodes: 60\nstart: join\nduration: 1m\nworkload: [{op: lookup, rate: 0.02, per: node}]", seed), poisson("lookups", 0.02*60*57))
	}
	// With three servers, a key has no quorum while both servers outside the core are down.
	check(`nodes: 3
duration: 5h
node: {grace: 10h}
churn: [{kind: sessions, stable: 0.33, from: 10s, on: {mean: 2m}, off: {mean: 2m}}]
workload: [{op: put, rate: 0.02, keys: 10, preload: 5s}]`, formula{"mean_unavailable", 0.25, 0.1}, formula{"ops_succeeded", 0.75, 0.12}, formula{"live", 2, 0.2})
}

func TestInstrumentTraces(t *testing.T) {
	for rows, down := range map[string]float64{ // seconds that servers are down
		"5,a,crash 9,b,crash 20,a,join 25,b,join":          31,
		"2,1,join 4,2,join 20,2,leave":                     26,
		"5,3,crash 8,3,crash 20,3,join 30,3,join":          25,
		"5,3,crash 8,3,crash 20,3,join 30,3,crash":         25,
		"5,3,crash 10,3,join 15,3,join 30,3,crash":         15,
		"0,3,absent 10,new,join":                           10,
		"5,4,join 10,3,join 10,2,join 10,1,join 10,0,join": 40,
	} {
		file := inputFile(t, strings.ReplaceAll(rows, " ", "\n"))
		wantFormulas(t, fmt.Sprintf("nodes: 5\ncrash: process\nduration: 40s\nchurn: [{kind: trace, file: %q}] # %s", file, rows), formula{"live", 5 - down/40, 0.08})
	}
}

func TestInstrumentReportsGaps(t *testing.T) {
	for text, want := range map[string]string{
		"churn: [{kind: poisson, crashes: 2, floor: 4}]":                       "churn[0] (crashes): 20 expected, 0 realized",
		"groups: 2\nchurn: [{kind: groups, interval: 1s, floor: 4}]":           "floor of 4",
		"churn: [{kind: flash-crowd, count: 4, within: 20s}]":                  "4 expected, 2 realized",
		"faults: [{kind: slow, factor: 2, nodes: [4]}]":                        "faults[0] (slow): 1 expected, 0 realized",
		"churn: [{kind: sessions, stable: 0.97, on: {mean: 1s}}]":              "churn[0] (departures): no effect",
		"faults: [{kind: full, count: 1}]":                                     "the servers store no keys",
		"faults: [{kind: crash, count: 6}]":                                    "6 expected, 4 realized",
		"faults: [{kind: partition, nodes: [0, 1, 2, 3]}]":                     "faults[0] (partition)",
		"faults: [{kind: corrupt, count: 1}]":                                  "faults[0] (corrupt)",
		"faults: [{kind: pause, count: 1, every: 100h, for: 1s}]":              "0 realized",
		"faults: [{kind: crash, nodes: [1]}, {kind: pause, nodes: [1]}]":       "faults[1] (pause)",
		"faults: [{kind: crash, count: 4}]\nworkload: [{op: lookup, rate: 2}]": "workload[0] (lookup): 20 expected, 0 realized",
	} {
		r := experiment.OfRun(wantFormulas(t, "nodes: 4\nduration: 10s\n"+text), nil)
		if !strings.Contains(r.Headline, want) || len(r.Gaps) == 0 {
			t.Errorf("%s: got the headline %q, want %q in it", text, r.Headline, want)
		}
	}
}

func TestInstrumentWarnsOfCompleteCore(t *testing.T) {
	got := scenarioOf(t, "nodes: 12\nchurn: [{kind: sessions, stable: 0.97, on: {mean: 1m}, off: {mean: 20s}}]").Warnings()
	if want := []string{"churn[0]: no effect, because stable spares all 12 servers"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestInstrumentHeadlineKeepsShortLatencies(t *testing.T) {
	s := scenarioOf(t, "nodes: 9\nduration: 5s\nnetwork: {latency: {model: constant, mean: 50us}}\nworkload: [{op: lookup, rate: 9}]")
	if got := experiment.OfRun(resultOf(t, s, sim.Observer{}), nil).Headline; !strings.Contains(got, "latency of 0.1 ms") {
		t.Errorf("got %q, want a latency of 0.1 ms", got)
	}
}

// A sweep that reuses earlier runs reports what a fresh one does, even if an input file has changed meanwhile.
func TestInstrumentSweepReuse(t *testing.T) {
	file := inputFile(t, "0,20\n20,0\n")
	base := scenarioOf(t, fmt.Sprintf(`nodes: 4
duration: 5s
groups: 2
network: {latency: {model: matrix, file: %q}}
faults: [{kind: crash, nodes: [9]}]
workload: [{op: lookup, rate: 5}]`, file))
	sweep := func(dir string, last uint64, earlier ...string) string {
		s := experiment.Sweep{Base: base, First: 1, Last: last}
		d, err := s.Open(dir, s.Meta(), false, earlier...)
		if err != nil || d.Complete {
			t.Fatalf("got %+v and %v, want an unfinished sweep", d, err)
		}
		r, err := s.Run(t.Context(), d, 1, &experiment.Progress{}, nil)
		if err != nil {
			t.Fatal(err)
		}
		if len(r.Gaps) != int(last) || !strings.Contains(r.Headline, "faults[0]") || strings.Count(strings.Join(r.Notes, ""), "Warning: ") != 1 {
			t.Errorf("got %q, %q and %q, want a gap in each run and one warning", r.Headline, r.Gaps, r.Notes)
		}
		return read(t, dir, "runs.csv")
	}
	first := t.TempDir()
	sweep(first, 1)
	for range 2 {
		if got, want := sweep(t.TempDir(), 2, first), sweep(t.TempDir(), 2); got != want {
			t.Errorf("got\n%swant\n%s", got, want)
		}
		if err := os.WriteFile(file, []byte("0,200\n200,0\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	sweep(first, 1)
}

func TestInstrumentMeansExcludeStoppedRuns(t *testing.T) {
	s := experiment.Sweep{Base: scenarioOf(t, "nodes: 4\nduration: 9s\nworkload: [{op: lookup, rate: 5}]"), First: 1, Last: 2}
	dir := t.TempDir()
	err := runSweep(t.Context(), t, s, dir, "", func(o *sim.Options) {
		events := o.Events
		o.Events = func(h *sim.Host) *node.Events {
			if o.Seed == 2 {
				h.Go(func() { panic("stop the run") })
			}
			return events(h)
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	wantNear(t, "lookups", readRows(t, dir, "means.csv")[0].number("lookups"), readRows(t, dir, "runs.csv")[0].number("lookups"), 0)
}
