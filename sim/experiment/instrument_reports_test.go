package experiment_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/sim"
	"github.com/chordkv/chord/sim/experiment"
)

func TestSweepReportsIdenticalRuns(t *testing.T) {
	base := scenarioOf(t, "nodes: 3\nduration: 2s\nnode: {successors: 4}\nworkload: [{op: put, rate: 5, keys: 9}]")
	for axis, want := range map[string][]string{
		"node.grace=1m,5m":                {"(grace 1m) = (grace 5m)", "effective grace is 3s,", "seeds are too few"},
		"node.finger-candidates=8,16":     {"(finger-candidates 8) = (finger-candidates 16)", "effective finger-candidates is 5,"},
		"workload[0].value-bytes=100,200": nil, // the same events, but other traffic
	} {
		a, err := experiment.ParseSweeping(axis)
		if err != nil {
			t.Fatal(err)
		}
		s := experiment.Sweep{Base: base, Axes: []experiment.Sweeping{a}, First: 1, Last: 2}
		r, err := s.Run(t.Context(), open(t, t.TempDir(), s.Meta(), false), 1, nil, nil)
		if err != nil {
			t.Fatal(err)
		}
		if strings.Contains(r.Headline, "identical runs") != (want != nil) {
			t.Errorf("%s: got the headline %q", axis, r.Headline)
		}
		for _, text := range want {
			if !strings.Contains(strings.Join(r.Notes, "\n"), text) {
				t.Errorf("%s: got the notes %q, want %q", axis, r.Notes, text)
			}
		}
	}
}

func TestExperimentReportsIdenticalResults(t *testing.T) {
	e := experiment.Find("stretch")
	p := e.Defaults(true)
	for _, change := range strings.Fields("nodes=64 lookups=50 networks=space successors=1 candidates=1,2,4") {
		name, value, _ := strings.Cut(change, "=")
		var err error
		if p, err = p.With(name, value); err != nil {
			t.Fatal(err)
		}
	}
	r, err := e.Run(t.Context(), p, nil)
	if err != nil {
		t.Fatal(err)
	}
	notes := strings.Join(r.Notes, "\n")
	if !strings.Contains(r.Headline, "identical") || !strings.Contains(notes, "s 2, style iterative) = (network space, base 2, s 4,") || strings.Contains(notes, ", s 1,") {
		t.Errorf("got %q and %q, want 2 and 4 candidates to be called identical", r.Headline, notes)
	}
}

// The raw files of a sweep are the same whether it ran at once, in shards, or with the runs of an earlier sweep.
func TestSweepRaw(t *testing.T) {
	root := t.TempDir()
	sweep := func(name, shard string, last uint64, fresh bool, earlier ...string) string {
		t.Helper()
		s, path := experiment.Sweep{Base: scenarioOf(t, "nodes: 2\nduration: 2s\nworkload: [{op: lookup, rate: 5}]"), First: 1, Last: last, Raw: true}, filepath.Join(root, name)
		d, err := s.Open(path, sweepMeta(s, shard), fresh, earlier...)
		if err == nil {
			_, err = s.Run(t.Context(), d, 1, nil, nil)
		}
		if err != nil {
			t.Fatal(err)
		}
		return path
	}
	whole := sweep("whole", "", 3, false)
	if index := read(t, whole, "raw.csv"); !strings.HasSuffix(index, "\n3,raw/setting-1-seed-3\n") || !strings.Contains(read(t, whole, "raw/setting-1-seed-3/operations.csv"), ",lookup,") {
		t.Errorf("raw.csv does not lead to the lookups of seed 3:\n%s", index)
	}
	sameTree(t, "reused", sweep("reused", "", 3, false, sweep("grown", "", 2, false)), whole)
	sameTree(t, "grown", sweep("grown", "", 3, false), whole)

	parts := []string{sweep("0", "0/3", 3, false), sweep("1", "1/3", 3, false), sweep("2", "2/3", 3, false)}
	merged := filepath.Join(root, "merged")
	if _, _, err := experiment.Merge(merged, false, parts[1]); err == nil || !strings.Contains(err.Error(), "2 of 3 shards are missing: 0,2") {
		t.Errorf("got %v, want both missing shards", err)
	}
	if _, _, err := experiment.Merge(parts[0], true, parts...); !errors.Is(err, experiment.ErrParts) {
		t.Errorf("got %v for a merge into a part, want ErrParts", err)
	}
	if _, _, err := experiment.Merge(merged, false, parts...); err != nil {
		t.Fatal(err)
	}
	sameTree(t, "merged", merged, whole)
	if left, err := os.ReadDir(filepath.Join(sweep("whole", "", 1, true), "raw")); err != nil || len(left) != 1 {
		t.Errorf("got %v and %v after starting over with one seed", left, err)
	}
}

func TestRawNamesStayText(t *testing.T) {
	s := scenarioOf(t, fmt.Sprintf("nodes: 4\nduration: 3s\nchurn: [{kind: trace, file: %q}]", inputFile(t, "1,=1+1,crash\n2,-inf,crash\n")))
	dir, sweep := t.TempDir(), experiment.Sweep{Base: s, Raw: true}
	if _, err := sweep.Run(t.Context(), open(t, dir, sweep.Meta(), false), 1, nil, nil); err != nil {
		t.Fatal(err)
	}
	if got := read(t, dir, "raw/setting-1-seed-0/membership.csv"); !strings.Contains(got, ",'=1+1,") || !strings.Contains(got, ",'-inf,") {
		t.Errorf("membership.csv has formulas:\n%s", got)
	}
}

func TestRunMarksEpisodes(t *testing.T) {
	res, err := sim.Run(t.Context(), scenarioOf(t, `nodes: 5
duration: 10s
churn: [{kind: poisson, from: 1s, until: 2s, joins: 1}, {kind: poisson, joins: 0.1}]
faults: [{kind: pause, at: 3s, for: 1s, count: 1}, {kind: crash, at: 5s, count: 1}, {kind: loss, at: 8s, probability: 0.1}]`), sim.Observer{})
	if err != nil {
		t.Fatal(err)
	}
	const s = time.Second
	want := []sim.Episode{{Kind: "churn", Begin: s, End: 2 * s}, {Kind: "pause", Begin: 3 * s, End: 4 * s}, {Kind: "crash", Begin: 5 * s, End: 5 * s}, {Kind: "loss", Begin: 8 * s, End: 10 * s}}
	if !slices.Equal(res.Episodes, want) {
		t.Errorf("got %v, want %v", res.Episodes, want)
	}
	dir := t.TempDir()
	if err := open(t, dir, experiment.Meta{}, false).Write(experiment.OfRun(res, nil), true); err != nil {
		t.Fatal(err)
	}
	if svg := read(t, dir, "fig-processes.svg"); !strings.Contains(svg, ">pause<") || strings.Contains(read(t, dir, "fig-ring.svg"), ">pause<") {
		t.Error("want the pause marked in the plots over time, and only there")
	}
}
