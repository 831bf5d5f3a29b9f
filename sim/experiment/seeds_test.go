package experiment

import (
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
)

// quickWith returns an experiment's quick parameters, changed by settings of the form "a=1 b=2".
func quickWith(t *testing.T, name, settings string) Params {
	t.Helper()
	p := Find(name).Defaults(true)
	for setting := range strings.FieldsSeq(settings) {
		key, value, _ := strings.Cut(setting, "=")
		var err error
		if p, err = p.With(key, value); err != nil {
			t.Fatal(err)
		}
	}
	return p
}

// firstRow runs an experiment, and returns the column names and the first row of its first data file.
func firstRow(t *testing.T, name string, seed uint64, settings string) (columns []string, row map[string]any) {
	t.Helper()
	p := quickWith(t, name, settings)
	p.Seed = seed
	r, err := Find(name).Run(t.Context(), p, nil)
	if err != nil {
		t.Fatal(err)
	}
	d := tableData(r.Tables[0])
	row = map[string]any{}
	for i, cell := range d.cells(0) {
		columns, row[d.columns[i].Name] = append(columns, d.columns[i].Name), cell
	}
	return columns, row
}

// Two seeds give the mean and the interval of the two single runs, and the intervals move no column of the data file.
func TestSeedsGiveIntervals(t *testing.T) {
	testtier.FullOnly(t)
	for _, c := range []struct{ name, settings, column string }{
		{"one-hop", "nodes=16 paces=1s warmup=10s duration=1m", "p50"},
		{"false-suspicion", "nodes=16 wrong=1 late=0 warmup=10s duration=1m", "p50"},
		{"near-reads", "nodes=8 keys=20 warmup=20s duration=20s", "p50"},
		{"stretch", "nodes=64 lookups=100 networks=space candidates=1", "answered"},
		{"availability", "nodes=8 keys=40 up=2h downs=5m look=1m duration=1h", "absent"},
	} {
		t.Run(c.name, func(t *testing.T) {
			single, first := firstRow(t, c.name, 1, c.settings)
			_, second := firstRow(t, c.name, 2, c.settings)
			columns, both := firstRow(t, c.name, 1, c.settings+" seeds=2")
			if len(columns) <= len(single) || !slices.Equal(columns[:len(single)], single) {
				t.Fatalf("got the columns %q, want %q and then the intervals", columns, single)
			}
			a, b := first[c.column].(float64), second[c.column].(float64)
			if a == b {
				t.Fatalf("both seeds give %v", a)
			}
			for column, want := range map[string]float64{c.column: (a + b) / 2, c.column + "_ci95": 12.706 * math.Abs(a-b) / 2} {
				if got, _ := both[column].(float64); math.Abs(got-want) > 1e-9*want {
					t.Errorf("%s is %v, want %v from the runs %v and %v", column, got, want, a, b)
				}
			}
		})
	}
}

// In a small ring, many lookups start at the owner and need no RPC. They must not count as lookups of several hops.
func TestOneHopCountsLocalLookups(t *testing.T) {
	testtier.FullOnly(t)
	_, row := firstRow(t, "one-hop", 1, "nodes=4 sessions=10000h paces=1s warmup=10s duration=1m lookups=1")
	if row["once"] != 100.0 {
		t.Errorf("got %v%% of the lookups within one hop, want all", row["once"])
	}
}

// The paper measured only finger base 2, so a ring with a larger routing table must not be judged by its figures.
func TestStretchComparesEqualBases(t *testing.T) {
	p := Find("stretch").Defaults(false)
	for base, want := range map[int]bool{2: true, 16: false} {
		pt := stretchPoint{Network: netSpace, Base: base, Candidates: 16}
		if _, got := pt.paper(p, node.Iterative); got != want {
			t.Errorf("base %d: compared with the paper: got %v, want %v", base, got, want)
		}
	}
}
