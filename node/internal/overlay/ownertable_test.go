package overlay

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/chordkv/chord/ring"
)

// Where a local successor list covers a key, the owner is the first node at or after the key. Elsewhere the result is
// zero. This also holds after the neighbors have changed.
func TestOwnerNearby(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	var o Overlay
	for range 3 {
		o.Nodes = append(o.Nodes, new(Node))
	}
	found := 0
	for range 200 {
		all := make([]ring.Ref, 4+rng.IntN(20))
		for i := range all {
			all[i].ID = ring.ID{byte(rng.Uint32()), byte(rng.Uint32()), byte(i + 1)}
		}
		slices.SortFunc(all, func(a, b ring.Ref) int { return a.ID.Compare(b.ID) })
		at := func(i int) ring.Ref { return all[(i+len(all))%len(all)] }
		const successors = 3
		var reach []ring.Arc
		for _, n := range o.Nodes {
			i := rng.IntN(len(all))
			n.Self = at(i)
			view := ring.View{Self: n.Self, Pred: at(i - 1), Succs: []ring.Ref{at(i + 1), at(i + 2), at(i + successors)}}
			n.Snap.Store(&Snapshot{View: view, Serving: true})
			reach = append(reach, ring.Arc{After: n.Self.ID, Through: at(i + successors).ID})
		}
		for range 50 {
			id := ring.ID{byte(rng.Uint32()), byte(rng.Uint32()), byte(rng.Uint32())}
			i, _ := slices.BinarySearchFunc(all, id, func(r ring.Ref, id ring.ID) int { return r.ID.Compare(id) })
			want := at(i)
			if !slices.ContainsFunc(reach, func(a ring.Arc) bool { return a.Contains(id) }) {
				want = ring.Ref{}
			}
			if got := o.OwnerNearby(id); got != want {
				t.Fatalf("%v is at %v, want %v", id, got, want)
			}
			if !want.IsZero() {
				found++
			}
		}
	}
	if found == 0 {
		t.Error("nobody was found at all")
	}
}
