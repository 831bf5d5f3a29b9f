package node_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

// hookedWrites is a store that calls a function before it stores records.
type hookedWrites struct {
	*store.Memory
	before func([]node.Record)
}

func (s *hookedWrites) Apply(records []node.Record) ([]node.Version, error) {
	s.before(records)
	return s.Memory.Apply(records)
}

func (s *hookedWrites) Replace(records []node.Record, stored []node.Version) ([]bool, error) {
	s.before(records)
	return s.Memory.Replace(records, stored)
}

// A second copy to a joining server outlasts the one that has made it ready. The owner serves writes meanwhile.
func TestHandoverServesDuringSlowCopy(t *testing.T) {
	const slow = 2 * time.Second
	inCluster(t, 395, node.DefaultConfig(), func(c *cluster) {
		procs := []*process{c.start(1), c.start(1), c.start(1)}
		c.assemble(procs)
		c.converge(time.Minute)
		c.putMany(100)
		s := &hookedWrites{Memory: store.NewMemory()}
		p := c.restart(node.Identity{Process: [16]byte{1}, VNodes: 1}, "10.0.1.1:7400", s)
		refs := liveRefs(c)
		var started, delays atomic.Bool
		copied := make(chan string, 1)
		s.before = func(records []node.Record) {
			if delayed := delays.Swap(false); delayed {
				copied <- string(records[0].Key)
				time.Sleep(slow)
			}
			for _, r := range records {
				at := p.Placement().Of(r.Key)
				if started.Load() || successorIn(refs, at).Addr != p.addr {
					continue
				}
				started.Store(true)
				self, held := c.holdings(p, ring.Arc{After: at.Prev(), Through: at})
				delays.Store(true)
				p.rt.Go(func() {
					if _, err := p.Apply(c.t.Context(), self, held[0].Deed.Promised, []node.Record{r}, make([]node.Version, 1)); err != nil {
						c.t.Error(err)
					}
				})
				time.Sleep(time.Nanosecond)
			}
		}
		c.joinInBackground(p, procs[0])
		var key string
		select {
		case key = <-copied:
		case <-time.After(time.Minute):
			c.t.Fatal("the second copy has not started")
		}
		time.Sleep(slow / 2)
		began := time.Now()
		c.put(procs[0], key, "new")
		if took := time.Since(began); took > slow/4 {
			c.t.Errorf("the write took %v", took)
		}
		time.Sleep(slow)
		c.converge(time.Minute)
	})
}
