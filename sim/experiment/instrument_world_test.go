package experiment_test

import (
	"fmt"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/sim"
	"github.com/chordkv/chord/sim/experiment"
)

// This file checks that the simulated world is the one that a scenario describes.

const twoClasses = `
preset: paper
nodes: 12
groups: 4
zones: true
warmup: 10s
duration: 40m
series: 10m
node: {successors: 4, stabilize-interval: 1m, fix-fingers-interval: 5m}
network: {latency: {model: matrix, file: 'shipped:five-regions.csv'}}
classes:
  - {name: core, count: 3, groups: [1], sites: [north]}
  - {name: far-homes, groups: [2, 3, 4], sites: [island, 4], bandwidth: 2000}
workload:
  - {op: lookup, class: core, rate: 0.02}
  - {op: lookup, class: far-homes, rate: 0.01, per: node}
`

const replacing = "churn: [{kind: sessions, class: far-homes, on: {mean: 10m}, return: new}]\n"

// The run is long enough for replacements to reuse machines.
func TestInstrumentClasses(t *testing.T) {
	res, dir := runRaw(t, scenarioOf(t, twoClasses+replacing))
	place, machines := map[string]string{}, map[string]csvRow{}
	for _, row := range readRows(t, dir, "positions.csv") {
		place[row["node"]], machines[row["host"]] = row["class"]+" "+row["group"]+" "+row["site"], row
	}
	for node, want := range map[string]string{"2": "core 1 north", "3": "far-homes 2 west", "4": "far-homes 3 island"} {
		if place[node] != want {
			t.Errorf("server %s is in %q, want %q", node, place[node], want)
		}
	}
	members, reused := readRows(t, dir, "membership.csv"), false
	for _, row := range members {
		if row["class"] != "far-homes" || row["event"] == "join" && place[row["node"]] != place[row["replaces"]] {
			t.Errorf("%v: the server is in %q, and the one that it replaces in %q", row, place[row["node"]], place[row["replaces"]])
		}
		reused = reused || strings.Contains(row["node"], "_")
	}
	if !reused {
		t.Error("no machine was reused")
	}

	roundTrips := map[string]float64{"north north": 0.0004, "north west": 0.0555, "north island": 0.14, "west west": 0.0005, "west island": 0.1665, "island island": 0.0006}
	lookups, sent := map[string]float64{}, map[string]float64{}
	for _, row := range readRows(t, dir, "operations.csv") {
		if want := []string{"core", "far-homes"}[int(row.number("workload"))]; row["class"] != want || machines[row["host"]]["class"] != want {
			t.Errorf("%v: want the class %s", row, want)
		}
		if row["phase"] == "measured" && row["outcome"] != "aborted" {
			lookups[row["class"]]++
		}
		if from, to := machines[row["host"]]["site"], machines[row["owner"]]["site"]; to != "" && row["owner"] != row["host"] {
			wantNear(t, "direct from "+from+" to "+to, row.number("direct"), max(roundTrips[from+" "+to], roundTrips[to+" "+from]), 1e-9)
		}
	}
	for _, row := range readRows(t, dir, "traffic.csv") {
		sent[row["class"]] += row.number("sent")
	}
	const measured = 2390
	for class, suffix := range map[string]string{"core": "_of_core", "far-homes": "_of_far_homes"} {
		wantNear(t, "lookups"+suffix, metricOf(res, "lookups"+suffix), lookups[class], 0)
		wantNear(t, "bytes"+suffix, metricOf(res, "bytes"+suffix), sent[class]/measured/metricOf(res, "live"+suffix), 1e-6)
	}
	wantNear(t, "live_of_core", metricOf(res, "live_of_core"), 3, 1e-9)
	wantNear(t, "live_of_far_homes", metricOf(res, "live_of_far_homes"), metricOf(res, "live")-3, 1e-9)
	wantNear(t, "crashes_of_far_homes", metricOf(res, "crashes_of_far_homes"), metricOf(res, "crashes"), 0)
	mean := 0.01 * measured * metricOf(res, "live_of_far_homes")
	wantNear(t, "lookups per home peer", lookups["far-homes"], mean, 4*math.Sqrt(mean))

	_, replay := runRaw(t, scenarioOf(t, twoClasses+fmt.Sprintf("churn: [{kind: trace, file: %q}]", filepath.Join(dir, "membership.csv"))))
	if got, want := read(t, replay, "positions.csv"), read(t, dir, "positions.csv"); got != want {
		t.Errorf("the replay has the servers\n%s\nwant\n%s", got, want)
	}
}

// The owner of each lookup follows from the positions, and the limit of a class slows its servers only.
func TestInstrumentOwnersAndBandwidth(t *testing.T) {
	const text = "nodes: 6\nvnodes: 2\nduration: 10s\nnetwork: {latency: {model: constant, mean: 1ms}}\nworkload: [{op: lookup, rate: 10}]\n"
	res, dir := runRaw(t, scenarioOf(t, text+"classes: [{name: fast, share: 0.5}, {name: slow, share: 0.5, bandwidth: 2000}]"))
	positions := readRows(t, dir, "positions.csv")
	for _, op := range readRows(t, dir, "operations.csv") {
		owner := slices.MinFunc(positions, func(a, b csvRow) int {
			after := func(r csvRow) float64 { return math.Mod(r.number("position")-op.number("position")+1, 1) }
			return int(math.Copysign(1, after(a)-after(b)))
		})
		if op["owner"] != owner["host"] {
			t.Errorf("%v: want the owner %v", op, owner)
		}
		if took := op.number("end") - op.number("begin"); op["owner"] != op["host"] && (took > 0.01) != (op["class"] == "slow" || owner["class"] == "slow") {
			t.Errorf("%v: the lookup took %v s, and its owner is %s", op, took, owner["class"])
		}
	}
	if res.Totals.Lookups.Right < 50 {
		t.Errorf("only %d lookups were correct", res.Totals.Lookups.Right)
	}
}

func TestInstrumentRefusesBadClasses(t *testing.T) {
	for text, want := range map[string]string{
		"classes: [{name: a, count: 3}]":                                                        `have 3 servers, but the field "nodes" is 100`,
		"classes: [{name: a, count: 101}, {name: b}]":                                           "have 101 servers",
		"classes: [{name: a, count: 3}, {name: a}]":                                             "classes[1].name",
		"classes: [{name: =1}]":                                                                 "classes[0].name",
		"classes: [{name: a, count: 50, share: 0.5}]":                                           "only one of",
		"classes: [{name: a, groups: [2]}]":                                                     "classes[0].groups",
		"classes: [{name: a, sites: [north]}]":                                                  "needs the latency model",
		"churn: [{kind: poisson, joins: 1, class: a}]":                                          `no class named "a"`,
		"classes: [{name: a}, {name: b}]\nworkload: [{op: lookup, clients: 1, class: a}]":       "no initial server",
		"churn: [{kind: sessions, absent: steady, on: {kind: pareto, shape: 1, scale: 1m}}]":    "no steady state",
		strings.Replace(twoClasses, "[island, 4]", "[island, 6]", 1):                            `no site "6"`,
		"nodes: -1\nclasses: [{name: a, share: 9e99}]\nchurn: [{kind: sessions, absent: 9e99}]": "nodes",
	} {
		if _, err := sim.ParseScenario("test.yaml", []byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s\ngot %v, want %q", text, err, want)
		}
	}
}

// The second crash is at the end of the warm-up, and counts.
func TestInstrumentReplacementKeepsItsZone(t *testing.T) {
	res := wantFormulas(t, `
nodes: 6
groups: 3
zones: true
warmup: 20s
duration: 25s
faults: [{kind: crash, at: 5s, for: 5s, group: 3, return: new}, {kind: crash, at: 20s, group: 3}]
workload: [{op: put, rate: 1, keys: 30, preload: 2s}]
`, formula{"crashes", 2, 0}, formula{"keys_unavailable", 0, 0})
	if gaps := experiment.OfRun(res, nil).Gaps; len(gaps) > 0 {
		t.Errorf("got the gaps %q", gaps)
	}
}

func TestInstrumentTraceSetsNodes(t *testing.T) {
	trace := func(rows string) string {
		return fmt.Sprintf("duration: 9s\nseries: 3s\nchurn: [{kind: trace, file: %q}]\n", inputFile(t, rows)) + fastNetwork
	}
	const joining, running = "0,a,join\n1,b,join\n2,c,join\n6,a,crash\n", "1,c,join\n2,a,crash\n3,a,join\n7,b,crash\n"
	for _, test := range []struct {
		text        string
		nodes, live int
		warns       bool
	}{
		{trace(joining), 1, 2, false},
		{trace(running), 2, 2, false},
		{trace(joining) + "\nnodes: 3", 3, 5, true},
		{trace(joining) + "\nnodes: 100", 100, 102, true},
		{trace(joining) + "\nfaults: [{kind: pause, nodes: [7], for: 1s}]", 100, 102, true},
		{trace("1,7,crash\n"), 100, 99, true},
		{trace("1,7,crash\n") + "\nnodes: 9", 9, 8, false},
	} {
		s := scenarioOf(t, test.text, "seed=2") // a change rewrites and rereads the scenario
		if warns := len(s.Warnings()) > 0; s.Nodes != test.nodes || warns != test.warns {
			t.Errorf("%s\ngot %d nodes and the warnings %q, want %d", test.text, s.Nodes, s.Warnings(), test.nodes)
		}
		if s.Nodes == 100 {
			continue
		}
		res := resultOf(t, s, sim.Observer{})
		if live, gaps := res.Rows[len(res.Rows)-1].Live, experiment.OfRun(res, nil).Gaps; live != test.live || len(gaps) > 0 {
			t.Errorf("%s\nthe run ends with %d servers and the gaps %q, want %d", test.text, live, gaps, test.live)
		}
	}
	if s := scenarioOf(t, trace(running), "churn[0].file="+inputFile(t, joining)); s.Nodes != 1 {
		t.Errorf("got %d nodes after a change of the trace, want 1", s.Nodes)
	}
}

func TestInstrumentSteadyState(t *testing.T) {
	const text = "nodes: 20\nwarmup: 1h\nduration: 2h\nchurn: [{kind: sessions, stable: 0.2, on: {mean: 3m}, off: {mean: 1m}}]"
	weibull := []string{"churn[0].on.kind=weibull", "churn[0].on.shape=0.5"}
	steady := append(slices.Clone(weibull), "churn[0].absent=steady")
	for _, test := range []struct {
		changes  []string
		warnings int
	}{{nil, 0}, {weibull, 1}, {steady, 0}} {
		if got := scenarioOf(t, text, test.changes...).Warnings(); len(got) != test.warnings {
			t.Errorf("%q: got the warnings %q, want %d", test.changes, got, test.warnings)
		}
	}
	s, err := experiment.With(scenarioOf(t, text, steady...), "warmup=0s", "duration=1ms")
	if err != nil {
		t.Fatal(err)
	}
	wantNear(t, "live", metricOf(resultOf(t, s, sim.Observer{}), "live"), 4+16*0.75, 0)
}

// With the preset chordd, both founders and later servers even out the ring.
func TestInstrumentChosenIDs(t *testing.T) {
	for _, start := range []string{"ideal", "join"} {
		var nodes []ring.Ref
		s := scenarioOf(t, "preset: chordd\nnodes: 6\nduration: 1s\nstart: "+start+"\n"+fastNetwork)
		resultOf(t, s, sim.Observer{Server: func(s sim.Server) { nodes = append(nodes, s.Nodes...) }})
		if _, stored := ring.NewLayout(s.Node.Replicas, s.Node.Successors, nodes).Imbalance(); stored > 1.1 || len(nodes) != 6*8 {
			t.Errorf("start: %s: the busiest server stores %.2f times the mean, on a ring of %d nodes", start, stored, len(nodes))
		}
	}
}

// Two of the three replicas of every key crash for good, 15 s apart. The keys stay available only if the first has been
// replaced by then.
func TestInstrumentFixedRepairDelay(t *testing.T) {
	const text = `
nodes: 4
duration: 30s
crash: process
faults: [{kind: crash, at: 3s, nodes: [1]}, {kind: crash, at: 18s, nodes: [2]}]
workload: [{op: put, rate: 1, keys: 40, preload: 1s, until: 2s}]
`
	for node, fails := range map[string]bool{"{grace: 1m}": false, "{grace: 10s, fixed-grace: true}": false, "{grace: 20s, fixed-grace: true}": true} {
		res := resultOf(t, scenarioOf(t, text+"node: "+node+"\n"+fastNetwork), sim.Observer{})
		if got := res.Keys.Unavailable; got > 0 != fails {
			t.Errorf("%s: %d keys are unavailable", node, got)
		}
	}
}

// sim.Run compares the totals of every run. This one has all that used to be counted in only one of them.
func TestInstrumentTotalsAgree(t *testing.T) {
	res, dir := runRaw(t, scenarioOf(t, `
nodes: 6
warmup: 4s
duration: 12s
crash: process
node: {peer-to-peer: true}
network: {duplicate: 0.1, latency: {model: constant, mean: 2ms}}
faults: [{kind: cut, probability: 0.3}, {kind: crash, at: 8s, count: 1}, {kind: reject, at: 10s, count: 1}]
workload: [{op: put, rate: 10, keys: 2}]
`))
	sent := 0.0
	for _, row := range readRows(t, dir, "traffic.csv") {
		sent += row.number("sent")
	}
	wantNear(t, "bytes", metricOf(res, "bytes"), sent/res.Totals.NodeSeconds, 1e-6)
	wantNear(t, "operations that reached a copy", float64(res.Peers.Reachable), metricOf(res, "puts"), 0)
}

// Package math uses fused multiply-add if the processor has it, and the runtime can be told that it has not.
func TestInstrumentSameWithoutFMA(t *testing.T) {
	if runtime.GOARCH != "amd64" {
		t.Skip("only amd64 can turn fused multiply-add off")
	}
	testtier.FullOnly(t)
	var sums []uint64
	for _, kind := range []string{"lognormal, shape: 0.8", "pareto, shape: 2.7", "weibull, shape: 0.59"} {
		sums = append(sums, resultOf(t, scenarioOf(t, fmt.Sprintf(`
preset: paper
nodes: 20
duration: 200h
series: 100h
node: {successors: 4, stabilize-interval: 2h, fix-fingers-interval: 20h, repair-interval: 100h, sweep-interval: 100h}
churn: [{kind: sessions, on: {kind: %s, mean: 50h}, off: {kind: %[1]s, mean: 30h}}]
workload: [{op: lookup, rate: 0.0002, keys: 100, distribution: zipf}]
`, kind)), sim.Observer{}).Checksum)
	}
	const variable = "CHORD_TEST_CHECKSUMS"
	if want := os.Getenv(variable); want != "" {
		if got := fmt.Sprint(sums); got != want {
			t.Errorf("got the checksums %s without fused multiply-add, want %s", got, want)
		}
		return
	}
	again := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	again.Env = append(os.Environ(), "GODEBUG=cpu.fma=off", variable+"="+fmt.Sprint(sums))
	if out, err := again.CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}
