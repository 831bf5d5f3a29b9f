package node_test

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

// listed is a store that calls a function when the sweep lists records to drop.
type listed struct {
	*store.Memory
	then atomic.Pointer[func(arc ring.Arc)]
}

func (l *listed) List(arc ring.Arc, from node.Cursor, limit int) ([]node.Entry, error) {
	entries, err := l.Memory.List(arc, from, limit)
	if f := l.then.Load(); f != nil && limit > 1 && len(entries) > 0 {
		(*f)(arc)
	}
	return entries, err
}

// The sweep stops dropping the records of a key range once a candidate has a promise for it, because the candidate may
// rely on those records.
func TestSweepYieldsToAClaimant(t *testing.T) {
	inCluster(t, 360, node.DefaultConfig(), func(c *cluster) {
		s := &listed{Memory: store.NewMemory()}
		p := c.restart(node.Identity{Process: [16]byte{1}, VNodes: 1}, "10.0.1.1:7400", s)
		c.assemble([]*process{p, c.start(1), c.start(1), c.start(1), c.start(1), c.start(1)})
		c.converge(time.Minute)
		claimed := func(arc ring.Arc) {
			ballot := node.Ballot{Epoch: uint64(time.Now().Add(time.Second).UnixMilli()) << 16, Owner: ring.ID{1}}
			if _, err := p.Grant(c.t.Context(), node.Member{}, ballot, []ring.Arc{arc}); err != nil {
				c.t.Error(err)
			}
		}
		s.then.Store(&claimed)
		var records []node.Record
		for i := range 100 {
			records = append(records, node.Record{Key: fmt.Append(nil, "key", i), Value: []byte("value"), Version: node.Version{Time: 1 << 16, Origin: 1}})
		}
		if _, err := p.disk().Apply(records); err != nil {
			c.t.Fatal(err)
		}
		time.Sleep(3 * c.cfg.SweepInterval)
		if n := s.Stats().Records; n != 100 {
			c.t.Errorf("%d of 100 records are left", n)
		}
		s.then.Store(nil)
		c.eventually(3*c.cfg.SweepInterval, func() error {
			if n := s.Stats().Records; n > 80 {
				return fmt.Errorf("%d of 100 records are left", n)
			}
			return nil
		})
		for _, r := range records {
			at := p.disk().rule.Of(r.Key)
			_, here := c.holdings(p, ring.Arc{After: at.Prev(), Through: at})
			if d := here[0].Deed; d.Promised.IsZero() || len(d.Group) == 0 {
				c.t.Fatalf("it has forgotten with %q what it has promised, or who keeps it: %+v", r.Key, d)
			}
		}
	})
}

// paged is a store that counts the listings of records to drop, and those that start at the beginning of their range.
type paged struct {
	*store.Memory
	pages, restarts atomic.Int64
}

func (s *paged) List(arc ring.Arc, from node.Cursor, limit int) ([]node.Entry, error) {
	if limit > 1 {
		s.pages.Add(1)
		if from.Key == nil {
			s.restarts.Add(1)
		}
	}
	return s.Memory.List(arc, from, limit)
}

// The sweep passes over a key range once, in growing pages. On disk, each restart would step over all dropped records.
func TestSweepIsLinear(t *testing.T) {
	const n, servers = 5000, 6
	cfg := node.DefaultConfig()
	cfg.BatchRecords, cfg.RepairInterval = 4, 1000*time.Hour
	inCluster(t, 360, cfg, func(c *cluster) {
		s := &paged{Memory: store.NewMemory()}
		p := c.restart(node.Identity{Process: [16]byte{1}, VNodes: 1}, "10.0.1.1:7400", s)
		c.assemble([]*process{p, c.start(1), c.start(1), c.start(1), c.start(1), c.start(1)})
		c.converge(time.Minute)
		time.Sleep(time.Minute)
		c.seed(p, n, 1)
		time.Sleep(5 * cfg.SweepInterval)
		dropped := n - s.Stats().Records
		if dropped < n/5 || s.restarts.Load() > servers || s.pages.Load() > 10*servers {
			c.t.Errorf("dropped %d records in %d pages, with %d restarts", dropped, s.pages.Load(), s.restarts.Load())
		}
	})
}

// An owner that does not know the newest replica set of its key range learns it from the replicas, even if the range
// has no records.
func TestKeepersAreKnownWhereNothingIsStored(t *testing.T) {
	inCluster(t, 361, node.DefaultConfig(), func(c *cluster) {
		procs := c.bootstrap(12, 1)
		c.converge(time.Minute)
		owner, keeper := procs[0], procs[6]
		arc := ring.Arc{After: owner.Nodes()[0].ID.Prev(), Through: owner.Nodes()[0].ID}
		self, _ := c.holdings(keeper, arc)
		newer := node.Ballot{Epoch: uint64(time.Now().Add(time.Second).UnixMilli()) << 16, Owner: ring.ID{1}}
		if err := keeper.Settle(c.t.Context(), node.Member{}, []node.Promise{{Arc: arc, Settled: newer, Group: []node.Member{self}}}); err != nil {
			c.t.Fatal(err)
		}
		c.eventually(5*c.cfg.SweepInterval, func() error {
			if _, has := c.holdings(owner, arc); newer.Newer(has[0].Deed.Settled) { // the owner may have run a new election by now
				return fmt.Errorf("the owner knows of %+v", has[0].Deed)
			}
			return nil
		})
	})
}

// While a server drops the records of one part of a key range, an owner makes it a replica of the next part. The server
// keeps the records of that next part.
func TestSweepYieldsToANewGroup(t *testing.T) {
	inCluster(t, 404, node.DefaultConfig(), func(c *cluster) {
		s := &listed{Memory: store.NewMemory()}
		p := c.restart(node.Identity{Process: [16]byte{1}, VNodes: 1}, "10.0.1.1:7400", s)
		c.assemble([]*process{p, c.start(1), c.start(1), c.start(1), c.start(1), c.start(1)})
		c.converge(time.Minute)
		self, _ := c.holdings(p, ring.FullArc())
		var records []node.Record
		for i := range 1000 {
			records = append(records, node.Record{Key: fmt.Append(nil, "key", i), Value: []byte("value"), Version: node.Version{Time: 1 << 16, Origin: 1}})
		}
		if _, err := p.disk().Apply(records); err != nil {
			t.Fatal(err)
		}
		ballot := later(2)
		next := make(map[ring.ID]ring.Arc) // by the end of the preceding part
		for _, q := range c.all()[:5] {
			arc := q.Status().Nodes[0].View.Arc()
			middle := arc.Split(1)[0].Through
			_, kept := c.holdings(q, arc)
			if err := p.Settle(c.t.Context(), self, []node.Promise{{Arc: arc, Settled: kept[0].Deed.Settled, Group: kept[0].Deed.Group}}); err != nil {
				t.Fatal(err)
			}
			next[middle] = ring.Arc{After: middle, Through: arc.Through}
			if _, err := p.Grant(c.t.Context(), self, later(1), []ring.Arc{next[middle]}); err != nil { // so that the server has two promises for the key range
				t.Fatal(err)
			}
		}
		var joined atomic.Pointer[ring.Arc]
		swept := make(chan struct{})
		join := func(arc ring.Arc) {
			part, ok := next[arc.Through]
			if !ok || !joined.CompareAndSwap(nil, &part) {
				return
			}
			if _, err := p.Grant(c.t.Context(), self, ballot, []ring.Arc{part}); err != nil {
				t.Error(err)
			}
			if err := p.Settle(c.t.Context(), self, []node.Promise{{Arc: part, Settled: ballot, Filled: ballot, Group: []node.Member{self}}}); err != nil {
				t.Error(err)
			}
			close(swept)
		}
		s.then.Store(&join)
		select {
		case <-swept:
			synctest.Wait() // waits for the drop that follows, but not for later elections
		case <-time.After(3 * c.cfg.SweepInterval):
			t.Fatal("it has not swept anything")
		}
		kept := slices.DeleteFunc(records, func(r node.Record) bool { return !joined.Load().Contains(p.disk().rule.Of(r.Key)) })
		if len(kept) == 0 {
			t.Fatal("there was nothing in the next part")
		}
		for _, r := range kept {
			if _, err := p.Fetch(c.t.Context(), self, ballot, []node.Want{{Key: r.Key}}); err != nil {
				t.Fatalf("it does not keep %q any more: %v", r.Key, err)
			}
		}
	})
}

// hiding is a store whose listings omit one record, as a store does next to a corrupt block.
type hiding struct {
	*store.Memory
	key string
}

func (h *hiding) List(arc ring.Arc, from node.Cursor, limit int) ([]node.Entry, error) {
	entries, err := h.Memory.List(arc, from, limit+1)
	entries = slices.DeleteFunc(entries, func(e node.Entry) bool { return string(e.Key) == h.key })
	return entries[:min(len(entries), limit)], err
}

// A new replica gets the records of a key range even if it has an old record there that its listing omits.
func TestFilledWhereSomethingIsNotListed(t *testing.T) {
	cfg := node.DefaultConfig()
	cfg.Grace = 0
	inCluster(t, 362, cfg, func(c *cluster) {
		s := &hiding{Memory: store.NewMemory()}
		p := c.restart(node.Identity{Process: [16]byte{1}, VNodes: 1}, "10.0.1.1:7400", s)
		c.assemble([]*process{p, c.start(1), c.start(1), c.start(1)})
		c.converge(time.Minute)
		for i := 0; s.key == "" || slices.Contains(c.group(s.key), p); i++ {
			s.key = fmt.Sprint("k", i)
		}
		old := node.Record{Key: []byte(s.key), Value: []byte("old"), Version: node.Version{Time: 1 << 16, Origin: 1}}
		if _, err := p.disk().Apply([]node.Record{old}); err != nil {
			t.Fatal(err)
		}
		c.put(p, s.key, "new")
		c.kill(c.group(s.key)[1])
		c.eventually(time.Minute, func() error {
			if r, _, err := s.Get([]byte(s.key)); err != nil || string(r.Value) != "new" {
				return fmt.Errorf("%q, %v", r.Value, err)
			}
			return nil
		})
	})
}
