package main

import (
	"encoding/json"
	"os"
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/testutil/testtier"
)

// TestUncheckedIsNoSuccess: a check that the scenario asks for and that was never active is told by exit code and
// summary, whatever has run the scenario, and also when the results are found finished.
func TestUncheckedIsNoSuccess(t *testing.T) {
	t.Chdir(t.TempDir())
	write(t, "lossy.yaml", small+"node: {successors: 4}\nnetwork: {loss: 0.01}\nchecks: {every: 1s, ring: true}\n")
	w := newWorld()
	for _, line := range []string{
		"run lossy.yaml", "replay lossy.yaml", "seeds lossy.yaml --count 2", "sweep lossy.yaml --seeds 1", "sweep lossy.yaml --seeds 1",
	} {
		w.must(t, cli.ExitUnhealthy, strings.Fields(line)...)
		if got := w.err.String(); !strings.Contains(got, "never active") {
			t.Errorf("%s: got %s", line, got)
		}
	}
	out := w.must(t, cli.ExitOK, "seeds", "lossy.yaml", "--count", "2", "--set", "network.loss=0")
	if !strings.Contains(out, "out of 40s: ring 40s.") || !strings.Contains(out, " lookups, 0 returned a wrong node") {
		t.Errorf("got %s", out)
	}
	w.must(t, cli.ExitOK, "seeds", "lossy.yaml", "--count", "2", "--set", "network.loss=0", "-o", "json")
	var got seedsJSON
	if err := json.Unmarshal(w.out.Bytes(), &got); err != nil || len(got.Checked) != 1 || got.Checked[0] != (checkedJSON{"ring", 40, 40}) || got.Lookups == 0 {
		t.Errorf("got %+v, %v", got, err)
	}
}

// TestSummaryCountsLostData: whoever stores something is told what gets have missed, without asking for any check.
func TestSummaryCountsLostData(t *testing.T) {
	t.Chdir(t.TempDir())
	write(t, "small.yaml", small+data)
	w := newWorld()
	out := w.must(t, cli.ExitOK, "run", "small.yaml")
	for _, want := range []string{"gets_stale", "gets_failed", " gets, 0 failed and 0 missed an acknowledged write."} {
		if !strings.Contains(strings.ReplaceAll(out, "\n", " "), want) {
			t.Errorf("stdout has no %q:\n%s", want, out)
		}
	}
}

// TestSweepOverMoreSeeds: without --out, a sweep over more seeds takes over what an earlier one has run.
func TestSweepOverMoreSeeds(t *testing.T) {
	testtier.FullOnly(t)
	t.Chdir(t.TempDir())
	write(t, "small.yaml", small)
	w := newWorld()
	var dirs []string
	for _, seeds := range []string{"1..2", "1..3"} {
		w.must(t, cli.ExitOK, "sweep", "small.yaml", "--set", "node.successors=3,4", "--seeds", seeds, "-o", "json")
		dirs = append(dirs, w.result(t).Dir)
		if len(dirs) == 1 { // a mark that shows where a result is from
			runs := read(t, dirs[0], "runs.jsonl")
			if err := os.WriteFile(dirs[0]+"/runs.jsonl", []byte(strings.Replace(runs, `"checksum":"`, `"checksum":"taken `, 1)), 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
	if got := read(t, dirs[1], "runs.csv"); strings.Count(got, "\n") != 7 || strings.Count(got, "taken ") != 1 || dirs[0] == dirs[1] {
		t.Errorf("%v: %s", dirs, got)
	}
}

// A run that loses a quorum for good names the setting that lets it recover.
func TestLostQuorumSuggestsRevive(t *testing.T) {
	testtier.FullOnly(t)
	t.Chdir(t.TempDir())
	write(t, "lost.yaml", `
nodes: 5
duration: 10s
heal: 1m
network: {latency: {model: constant, mean: 1ms}}
workload: [{op: put, rate: 1, keys: 30, preload: 2s, until: 3s}]
faults: [{kind: crash, at: 5s, for: 1s, nodes: [0, 2], return: new}]
`)
	w := newWorld()
	w.must(t, cli.ExitUnhealthy, "run", "lost.yaml")
	if got := w.err.String(); !strings.Contains(got, "revive=true") {
		t.Errorf("got %s", got)
	}
	w.must(t, cli.ExitOK, "run", "lost.yaml", "--set", "revive=true")
}

func TestIneffectiveFaultsAreReported(t *testing.T) {
	t.Chdir(t.TempDir())
	write(t, "s.yaml", "nodes: 3\nduration: 1s\nfaults: [{kind: pause, nodes: [3]}, {kind: slow, factor: 2}]\n")
	w := newWorld()
	for line, want := range map[string]string{
		"seeds s.yaml --count 2":             "These faults never took effect: pause.",
		"seeds s.yaml --count 2 -o json":     `"ineffective_faults"`,
		"sweep s.yaml -o json":               `"gaps"`,
		"run s.yaml --raw --out out -o json": `"gaps"`,
	} {
		if got := w.must(t, cli.ExitOK, strings.Fields(line)...); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s in it", line, got, want)
		}
	}
	if _, err := os.Stat("out/operations.csv"); err != nil {
		t.Error(err)
	}
}
