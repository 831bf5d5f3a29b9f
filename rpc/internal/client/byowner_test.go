package client

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/chordkv/chord/ring"
)

// Whatever a view claims, no position is lost or assigned twice, so a count stays exact.
func TestAssignmentDividesExactly(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	id := func() ring.ID { return ring.ID{byte(r.IntN(16) << 4)} } // few positions, so that many coincide
	for range 2000 {
		arc, view := ring.Arc{After: id(), Through: id()}, ring.View{Self: ring.Ref{ID: id(), Addr: "a"}}
		for range r.IntN(5) {
			view.Succs = append(view.Succs, ring.Ref{ID: id(), Addr: "b"})
		}
		a := &assignment{pieces: make(map[string][]piece)}
		rest := a.add([]piece{{Arc: arc}}, view)
		if len(a.pieces["a"]) == 0 {
			t.Fatalf("%v, %v: the first owner got nothing", arc, view)
		}
		share, all := 0.0, slices.Concat(rest, a.pieces["a"], a.pieces["b"])
		for i, p := range all {
			share += p.Share()
			overlaps := func(q piece) bool { return len(p.Overlap(q.Arc)) > 0 }
			if slices.ContainsFunc(all[:i], overlaps) || !arc.Contains(p.Through) {
				t.Fatalf("%v, %v: got the pieces %v", arc, view, all)
			}
		}
		if math.Abs(share-arc.Share()) > 1e-9 {
			t.Fatalf("%v, %v: the pieces %v leave a gap", arc, view, all)
		}
	}
}
