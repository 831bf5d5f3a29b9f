package sim_test

import (
	"slices"
	"testing"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/sim"
)

// An isolated server runs elections for the whole ring. When it is back, it must give up the keys of other servers,
// rather than look up each of their replicas that has not responded.
func TestIsolatedServerDropsItsElectionForTheWholeRing(t *testing.T) {
	const servers, seeds, step = 24, 8, 100 * time.Millisecond
	var outdated time.Duration
	for seed := range uint64(seeds) {
		o := sim.DefaultOptions()
		o.Seed, o.Latency = seed, sim.Constant(200*time.Millisecond)
		w := newRing(t, servers, o)
		isolated := w.Host(0)
		w.Net().Partition(isolated, 1)
		run(t, w, 15*time.Second+time.Duration(seed)*3*step)
		for i := 1; i < servers; i += 3 {
			w.Host(i).Pause()
		}
		w.Net().Heal()
		for range 300 {
			run(t, w, step)
			n := isolated.Process().Status().Nodes[0]
			if slices.ContainsFunc(n.Closed, func(c *node.ClosedError) bool { return !n.View.Arc().Contains(c.Arc.Through) }) {
				outdated += step
			}
		}
	}
	// The mean is 2.8 s, and 5.6 s if the election continues.
	if mean := outdated / seeds; mean > 4*time.Second {
		t.Errorf("the server reported the keys of other servers as unavailable for %v on average", mean)
	}
}
