package cut

import (
	"errors"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// cover accepts exactly the reports that have every position once, and returns them in ascending order.
func TestCover(t *testing.T) {
	top := ring.FullArc().Through
	points := []ring.ID{{}, {0x40}, {0x80}, top.Prev(), top}
	rng := rand.New(rand.NewPCG(1, 2))
	for range 20_000 {
		reports := make([]Report, rng.IntN(4))
		for i := range reports {
			reports[i].Arcs = []ring.Arc{{After: points[rng.IntN(len(points))], Through: points[rng.IntN(len(points))]}}
		}
		want := true
		for _, p := range points {
			owners := 0
			for _, r := range reports {
				if r.Arcs[0].Contains(p) {
					owners++
				}
			}
			want = want && owners == 1
		}
		pieces, err := cover(reports)
		if want != (err == nil) {
			t.Fatalf("%v: got %v, want success: %v", reports, err, want)
		}
		end := top
		for _, p := range pieces {
			if p.Arc.After != end || !reports[p.Server].Arcs[0].Contains(p.Arc.Through) {
				t.Fatalf("%v: got %v", reports, pieces)
			}
			end = p.Arc.Through
		}
		if end != top {
			t.Fatalf("%v: got %v", reports, pieces)
		}
	}
}

func TestCoverNamesTheGap(t *testing.T) {
	gap := ring.Arc{After: ring.ID{0xe0}, Through: ring.ID{0x20}}
	_, err := cover([]Report{{Arcs: []ring.Arc{{After: gap.Through, Through: gap.After}}}})
	if !errors.Is(err, kv.ErrConsistency) || !strings.HasSuffix(err.Error(), "(25% of the ring): "+gap.String()) {
		t.Errorf("got %v, want it to name %v", err, gap)
	}
}
