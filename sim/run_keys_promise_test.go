package sim

import (
	"slices"
	"testing"

	"github.com/chordkv/chord/node"
)

// A former replica can know the latest election for a key, but with a range that a later election has shortened.
func TestWiderPromiseMakesNoKeyUnavailable(t *testing.T) {
	s, err := ParseScenario("wider", []byte("{nodes: 8, duration: 20s, workload: [{op: put, rate: 1, keys: 40, preload: 2s}]}"))
	if err != nil {
		t.Fatal(err)
	}
	r, err := newRunner(s, Observer{})
	if err != nil {
		t.Fatal(err)
	}
	defer r.w.Close()
	if err := r.run(t.Context()); err != nil {
		t.Fatal(err)
	}
	newest := r.newestPromises(r.ackedWrites.placed[:1], r.allPromises())[0]
	wider := *newest
	wider.Arc.After = wider.Arc.Through.Next()
	wider.Synced, wider.SyncedMembers = wider.Settled, wider.Group
	wider.Settled.Epoch += 1 << 40 // so that the inspection uses this promise for every key
	for _, h := range r.w.Hosts() {
		if !slices.ContainsFunc(wider.Group, memberOf(h).Is) {
			if err := h.Store().SetDeeds(nil, []node.Promise{wider}); err != nil {
				t.Fatal(err)
			}
		}
	}
	if k := r.keyState(); k.Unavailable == k.Written {
		t.Errorf("got %+v, although the replicas of a range are filled", k)
	}
}
