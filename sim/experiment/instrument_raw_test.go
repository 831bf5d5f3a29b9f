package experiment_test

import (
	"encoding/csv"
	"fmt"
	"math"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/chordkv/chord/sim"
	"github.com/chordkv/chord/sim/experiment"
)

// runRaw runs a scenario, and returns the directory of its raw files.
func runRaw(t *testing.T, s sim.Scenario) (*sim.Result, string) {
	t.Helper()
	d, err := experiment.OpenDir(t.TempDir(), experiment.Meta{}, false)
	if err != nil {
		t.Fatal(err)
	}
	raw, err := d.OpenRaw(s)
	if err != nil {
		t.Fatal(err)
	}
	defer raw.Discard()
	res := resultOf(t, s, raw.Observe(sim.Observer{}))
	if err := raw.Commit(res); err != nil {
		t.Fatal(err)
	}
	return res, d.Path
}

type csvRow map[string]string

func (r csvRow) number(column string) float64 {
	x, err := strconv.ParseFloat(r[column], 64)
	if err != nil {
		return math.NaN()
	}
	return x
}

func readRows(t *testing.T, dir, name string) (rows []csvRow) {
	t.Helper()
	lines, err := csv.NewReader(strings.NewReader(read(t, dir, name))).ReadAll()
	if err != nil {
		t.Fatal(err)
	}
	for _, line := range lines[1:] {
		row := csvRow{}
		for i, cell := range line {
			row[lines[0][i]] = cell
		}
		rows = append(rows, row)
	}
	return rows
}

func TestInstrumentRawOperations(t *testing.T) {
	res, dir := runRaw(t, scenarioOf(t, eventful))
	rows, due := readRows(t, dir, "operations.csv"), 0
	for _, e := range res.Effects {
		if strings.HasPrefix(e.Entry, "workload") {
			due += e.Realized + e.Suppressed
		}
	}
	wantNear(t, "rows", float64(len(rows)), float64(due), 0)
	n, millis := map[string]float64{}, map[string][]float64{}
	for _, row := range rows {
		op, outcome := strings.Replace(row["op"], "cas", "change", 1), row["outcome"]
		if row["phase"] != "measured" {
			continue
		}
		n[outcome]++
		if outcome == "aborted" {
			continue
		}
		n[op]++
		n[op+" "+outcome]++
		n[row["detail"]]++
		if outcome == "done" || outcome == "wrong" {
			millis[op] = append(millis[op], 1000*(row.number("end")-row.number("begin")))
			n["hops"] += row.number("hops")
			n["timeouts"] += row.number("timeouts")
		}
	}
	for _, kind := range []string{"failed", "unknown", "aborted", "stale", "skipped", "conflict"} {
		if n[kind] == 0 {
			t.Errorf("no operation is %s", kind)
		}
	}
	answered := n["lookup"] - n["lookup failed"]
	want := map[string]float64{
		"aborted": n["aborted"], "hops": n["hops"] / answered, "timeouts": n["timeouts"] / answered,
		"lookups_right": n["lookup done"] / n["lookup"], "lookups_wrong": n["lookup wrong"] / n["lookup"],
		"lookups_strict": (n["lookup done"] - n["skipped"]) / n["lookup"],
		"gets_stale":     n["stale"] / n["get done"], "changes_conflicted": n["conflict"] / n["change"],
		"puts_unknown":  n["put unknown"] / n["put"],
		"ops_succeeded": (n["done"] - n["lookup done"] - n["stale"] + n["conflict"]) / (n["put"] + n["get"] + n["change"]),
	}
	for op, took := range millis {
		want[op+"s"], want[op+"s_failed"] = n[op], n[op+" failed"]/n[op]
		slices.Sort(took)
		for _, p := range []int{50, 90, 99} {
			name, exact := fmt.Sprint(op, "_p", p), took[(p*len(took)+99)/100-1]
			wantNear(t, name, metricOf(res, name), exact, 0.002+exact/1000) // the histogram keeps three digits
		}
	}
	for name, x := range want {
		wantNear(t, name, metricOf(res, name), x, 1e-12)
	}
}

// A run whose only churn is the membership file of another run has the same events.
func TestInstrumentRawMembership(t *testing.T) {
	const ring = "nodes: 10\nduration: 40s\n" + fastNetwork
	_, first := runRaw(t, scenarioOf(t, ring+`churn:
  - {kind: sessions, stable: 0.5, absent: 0.4, leave: 0.5, on: {mean: 10s}, off: {mean: 8s}}
  - {kind: poisson, joins: 0.1}`))
	_, second := runRaw(t, scenarioOf(t, ring+fmt.Sprintf("churn: [{kind: trace, file: %q}]", filepath.Join(first, "membership.csv"))))
	got, want := readRows(t, second, "membership.csv"), readRows(t, first, "membership.csv")
	same := func(a, b csvRow) bool {
		return a["node"] == b["node"] && a["event"] == b["event"] && a["time"] == b["time"]
	}
	if !slices.EqualFunc(got, want, same) || len(want) < 15 {
		t.Errorf("got %v, want %v", got, want)
	}
	if slices.ContainsFunc(want, func(r csvRow) bool { return r.number("node") < 5 }) {
		t.Errorf("the stable core has events: %v", want)
	}
}

// Servers that are down at the end are not gone for good in the replay, unless they were in the original.
func TestInstrumentReplayHasSameResults(t *testing.T) {
	const ring = "nodes: 8\nduration: 30s\nnode: {replicas: 1}\nworkload: [{op: put, rate: 2, keys: 40, preload: 1s}]\n" + fastNetwork
	const sessions = "churn: [{kind: sessions, from: 2s, stable: 0.25, absent: 0.34, on: {mean: 10s}, off: {mean: 5m}}]\n"
	for _, test := range []struct{ both, churn string }{
		{"", sessions},
		{"heal: 5m\n", sessions},
		{"", "churn: [{kind: poisson, from: 2s, crashes: 0.2}]\n"},
	} {
		want, dir := runRaw(t, scenarioOf(t, ring+test.both+test.churn))
		got := resultOf(t, scenarioOf(t, ring+test.both+fmt.Sprintf("churn: [{kind: trace, file: %q}]", filepath.Join(dir, "membership.csv"))), sim.Observer{})
		if got.Keys != want.Keys || got.Checksum != want.Checksum || want.Totals.Crashes == 0 {
			t.Errorf("%v: got %+v and the checksum %x, want %+v and %x", test, got.Keys, got.Checksum, want.Keys, want.Checksum)
		}
		if r := experiment.OfRun(got, nil); len(r.Notes)+len(r.Gaps) > 0 {
			t.Errorf("%v: the replay reports %q and %q", test, r.Notes, r.Gaps)
		}
	}
}

func TestInstrumentRawNames(t *testing.T) {
	file := inputFile(t, "1,alpha,crash\n2,0,crash\n3,beta,join\n")
	_, dir := runRaw(t, scenarioOf(t, fmt.Sprintf("nodes: 4\nduration: 5s\nchurn: [{kind: trace, file: %q}]\nfaults: [{kind: crash, nodes: [1], at: 4s}]", file)))
	var got []string
	for _, row := range readRows(t, dir, "membership.csv") {
		got = append(got, row["node"]+"="+row["name"])
	}
	if want := []string{"3=alpha", "0=0", "4=beta", "1=", "1="}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestInstrumentRawTraffic(t *testing.T) {
	res, dir := runRaw(t, scenarioOf(t, "nodes: 9\nwarmup: 5s\nduration: 10s\nworkload: [{op: put, rate: 20, keys: 1}]"))
	var sent []float64
	received := 0.0
	for _, row := range readRows(t, dir, "traffic.csv") {
		sent = append(sent, row.number("sent")/row.number("up"))
		received += row.number("received") / row.number("up") / 9
	}
	slices.Sort(sent)
	wantNear(t, "sent_p50", metricOf(res, "sent_p50"), sent[4], 1e-9)
	wantNear(t, "sent_p99", metricOf(res, "sent_p99"), sent[8], 1e-9)
	wantNear(t, "mean of received", received, metricOf(res, "bytes"), received/50)
}
