package replica

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// The ring of this test has few positions, so that the ends of key ranges often coincide.
func TestPromisesAgreeWithModel(t *testing.T) {
	const positions = 8
	r := rand.New(rand.NewPCG(1, 1))
	randomArc := func() ring.Arc {
		return ring.Arc{After: ring.ID{byte(r.IntN(positions))}, Through: ring.ID{byte(r.IntN(positions))}}
	}
	var d Promises
	var epochs [positions]uint64
	for range 5000 {
		published, snapshot := d.next, slices.Clone(d.next)
		arcs, epoch := []ring.Arc{randomArc(), randomArc()}[:1+r.IntN(2)], r.Uint64N(4)
		if _, err := d.Change(arcs, nil, func(p *kv.Promise) { p.Promised.Epoch = epoch }); err != nil {
			t.Fatal(err)
		}
		if !slices.EqualFunc(published, snapshot, kv.SamePromise) {
			t.Fatal("Change modified the published table")
		}
		table := d.next
		d.Table.Store(&table)
		for i := range epochs {
			id := ring.ID{byte(i)}
			if slices.ContainsFunc(arcs, func(a ring.Arc) bool { return a.Contains(id) }) {
				epochs[i] = epoch
			}
			if got := d.At(id); got.Promised.Epoch != epochs[i] || !got.Arc.Contains(id) {
				t.Fatalf("position %d: got %v, want epoch %d", i, got, epochs[i])
			}
		}

		arc := randomArc()
		var want []kv.Promise
		for _, promise := range table {
			for _, part := range arc.Overlap(promise.Arc) {
				promise.Arc = part
				want = append(want, promise)
			}
		}
		slices.SortFunc(want, func(a, b kv.Promise) int {
			return ring.Distance(arc.After, a.Arc.After).Compare(ring.Distance(arc.After, b.Arc.After))
		})
		if got := d.Within(arc); !slices.EqualFunc(got, want, kv.SamePromise) {
			t.Fatalf("Within(%v): got %v, want %v", arc, got, want)
		}
	}
}
