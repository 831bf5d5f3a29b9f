package node_test

import (
	"slices"
	"testing"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// TestHopsNameTheirSource compares each hop with the tables of the node before it.
func TestHopsNameTheirSource(t *testing.T) {
	cfg := node.DefaultConfig()
	cfg.Successors = 3
	inCluster(t, 1, cfg, func(c *cluster) {
		procs := c.bootstrap(24, 1)
		tables := map[ring.Ref]node.NodeStatus{}
		for _, p := range procs {
			tables[p.Nodes()[0]] = p.Status().Nodes[0]
		}
		asker := procs[0]
		trace := func(gossip bool) map[ring.Via]int {
			seen := map[ring.Via]int{}
			for _, style := range []node.Style{node.Iterative, node.Recursive} {
				for _, p := range procs {
					l, err := asker.LookupBy(c.t.Context(), style, p.Nodes()[0].ID)
					if err != nil {
						c.t.Fatal(err)
					}
					from := tables[asker.Nodes()[0]]
					for _, h := range l.Hops {
						want := ring.ViaFinger
						switch {
						case slices.Contains(from.View.Succs, h.Node):
							want = ring.ViaSuccessor
						case gossip:
							want = ring.ViaGossip
						}
						if h.Via != want {
							c.t.Errorf("%v lookup: the hop from %v to %v is via %v, want %v", style, from.View.Self, h.Node, h.Via, want)
						}
						seen[h.Via]++
						from = tables[h.Node]
					}
				}
			}
			return seen
		}
		if seen := trace(false); seen[ring.ViaFinger] == 0 || seen[ring.ViaSuccessor] == 0 {
			c.t.Errorf("hops without gossip: %v", seen)
		}
		for _, p := range procs[1:] {
			asker.HearAlive(c.t.Context(), p.Nodes())
		}
		if seen := trace(true); seen[ring.ViaGossip] == 0 {
			c.t.Errorf("hops with gossip: %v", seen)
		}
	})
}
