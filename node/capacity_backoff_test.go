package node_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

// slowFetches is a network on which fetching records takes longer.
type slowFetches struct {
	*wire
	takes time.Duration
}

func (w slowFetches) Fetch(ctx context.Context, to node.Member, by node.Ballot, wants []node.Want) ([]node.Found, error) {
	time.Sleep(w.takes)
	return w.wire.Fetch(ctx, to, by, wants)
}

// A server whose share never fits copies records after each return. Its delay must double each time, up to a limit.
func TestFullServerBacksOff(t *testing.T) {
	const limit = 256 << 10
	for name, test := range map[string]struct {
		capacity  int64         // of the other servers
		asReplica bool          // the data is in the range of the small server's predecessor, not in its own range
		fetch     time.Duration // how long the small server needs to fetch one record
		waits     []int         // in seconds
	}{
		"owner in a full ring":      {capacity: limit, waits: []int{10, 20, 40, 80, 80}},
		"owner in a healthy ring":   {capacity: 8 * limit, waits: []int{10, 20, 40}},
		"replica in a healthy ring": {capacity: 8 * limit, asReplica: true, waits: []int{10, 20, 40}},
		"slow copy":                 {capacity: limit, fetch: 900 * time.Millisecond, waits: []int{10, 20}},
	} {
		t.Run(name, func(t *testing.T) {
			if test.capacity == limit {
				testtier.FullOnly(t)
			}
			cfg := node.DefaultConfig()
			cfg.BatchRecords = 1
			cfg.SweepInterval = time.Second // the wait begins when the sweep has freed the partial copy
			inCluster(t, 41, cfg, func(c *cluster) {
				var procs []*process
				for i := range 3 {
					id := node.Identity{Process: [16]byte{byte(i + 1)}, VNodes: 1}
					st := store.NewMemoryIn(store.NewCapacity(test.capacity))
					procs = append(procs, c.restart(id, fmt.Sprintf("10.0.0.%d:7400", i+1), st))
				}
				c.assemble(procs)
				c.converge(time.Minute)
				c.peers = func(w *wire) node.Peers { return slowFetches{w, test.fetch} }
				id := node.Identity{Process: [16]byte{9}, VNodes: 1}
				small := c.restart(id, "10.0.0.9:7400", store.NewMemoryIn(store.NewCapacity(limit/2)))
				arc := c.arcThrough(small.Nodes()[0].ID)
				if test.asReplica {
					arc = c.arcThrough(arc.After)
				}
				for i := 0; procs[0].store.Stats().MemoryBytes < limit; i++ {
					if key := fmt.Sprint("key-", i); arc.Contains(small.Placement().Of([]byte(key))) {
						c.put(procs[0], key, string(make([]byte, 1000)))
						time.Sleep(2 * delay)
					}
				}
				c.joinInBackground(small, procs[0])
				for !small.Status().Ready && !t.Failed() {
					time.Sleep(delay)
				}
				for i, seconds := range test.waits {
					c.awaitAside(small, true, 5*time.Minute)
					got, want := c.awaitAside(small, false, 5*time.Minute), time.Duration(seconds)*time.Second
					if got < want || got > want+8*time.Second {
						t.Errorf("wait %d: got %v, want a little more than %v", i+1, got, want)
					}
				}
			})
		})
	}
}

// arcThrough returns the key range of the virtual node at a position, once all servers have joined the ring.
func (c *cluster) arcThrough(id ring.ID) ring.Arc {
	arc := ring.Arc{After: id, Through: id}
	for _, p := range c.all() {
		for _, n := range p.Nodes() {
			if ring.Between(arc.After, n.ID, id) {
				arc.After = n.ID
			}
		}
	}
	return arc
}
