package node_test

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

// copyTime is shorter than any delay after which the ring would react to the ballots of the test.
const copyTime = time.Millisecond

// slowCopies is a store whose next write takes copyTime.
type slowCopies struct {
	*store.Memory
	armed      atomic.Bool
	beforeDrop atomic.Pointer[func(first ring.ID)] // called once
}

func (s *slowCopies) delay() {
	if s.armed.Swap(false) {
		time.Sleep(copyTime)
	}
}

func (s *slowCopies) Apply(records []node.Record) ([]node.Version, error) {
	s.delay()
	return s.Memory.Apply(records)
}

func (s *slowCopies) Replace(records []node.Record, stored []node.Version) ([]bool, error) {
	s.delay()
	return s.Memory.Replace(records, stored)
}

func (s *slowCopies) Drop(entries []node.Entry) (int, error) {
	if hook := s.beforeDrop.Swap(nil); hook != nil {
		(*hook)(entries[0].Place)
	}
	return s.Memory.Drop(entries)
}

// copyInFlight is a replica that has promised a ballot, and is storing a copy under it.
type copyInFlight struct {
	c             *cluster
	p             *process
	self          node.Member
	ballot, newer node.Ballot
	copied, other ring.Arc // the first contains only the copy's last record, and the second none of its records
}

func startCopy(c *cluster, count int) copyInFlight {
	s := &slowCopies{Memory: store.NewMemory()}
	p := c.restart(node.Identity{Process: [16]byte{1}, VNodes: 1}, "10.0.1.1:7400", s)
	c.assemble([]*process{p, c.start(1), c.start(1)})
	c.converge(time.Minute)
	records := oldRecords(count)
	at := p.Placement().Of(records[count-1].Key)
	f := copyInFlight{c: c, p: p, ballot: later(1), newer: later(2)}
	f.copied, f.other = ring.Arc{After: at.Prev(), Through: at}, ring.Arc{After: at, Through: at.Next()}
	f.self, _ = c.holdings(p, ring.FullArc())
	f.grant(f.ballot, ring.FullArc())
	s.armed.Store(true)
	f.inBackground(func() {
		if _, err := p.Apply(c.t.Context(), f.self, f.ballot, records, make([]node.Version, count)); err != nil {
			c.t.Error(err)
		}
	})
	return f
}

// inBackground returns when call has blocked.
func (f copyInFlight) inBackground(call func()) {
	f.p.rt.Go(call)
	time.Sleep(time.Nanosecond)
}

func (f copyInFlight) grant(ballot node.Ballot, arc ring.Arc) {
	if _, err := f.p.Grant(f.c.t.Context(), f.self, ballot, []ring.Arc{arc}); err != nil {
		f.c.t.Error(err)
	}
}

func (f copyInFlight) settle(filled node.Ballot, arc ring.Arc) {
	result := node.Promise{Arc: arc, Settled: f.ballot, Filled: filled, Group: []node.Member{f.self}}
	if err := f.p.Settle(f.c.t.Context(), f.self, []node.Promise{result}); err != nil {
		f.c.t.Error(err)
	}
}

// A change of the promises waits for a copy if and only if it changes the ballots of one of the copied records.
func TestPromiseWaitsOnlyForOutdatedCopies(t *testing.T) {
	cfg := node.DefaultConfig()
	for _, test := range []struct {
		name   string
		change func(f copyInFlight)
		waits  bool
	}{
		{"newer ballot", func(f copyInFlight) { f.grant(f.newer, f.copied) }, true},
		{"newer ballot elsewhere", func(f copyInFlight) { f.grant(f.newer, f.other) }, false},
		{"certified", func(f copyInFlight) { f.settle(f.ballot, f.copied) }, true},
		{"certified elsewhere", func(f copyInFlight) { f.settle(f.ballot, f.other) }, false},
		{"new replica set", func(f copyInFlight) { f.settle(node.Ballot{}, f.copied) }, false},
		{"retry", func(f copyInFlight) {
			f.inBackground(func() { f.grant(f.newer, f.copied) })
			f.grant(f.newer, f.copied)
		}, true},
		{"beside a waiting promise", func(f copyInFlight) {
			f.inBackground(func() { f.grant(f.newer, f.copied) })
			f.grant(f.newer, f.other)
		}, false},
	} {
		for _, count := range []int{2, cfg.BatchRecords + 1} { // an ordinary batch and a large one
			inCluster(t, 395, cfg, func(c *cluster) {
				f := startCopy(c, count)
				test.change(f)
				_, held := c.holdings(f.p, f.copied)
				if waited := held[0].Summary.Count > 0; waited != test.waits {
					c.t.Errorf("%s, %d records: waited for the copy: got %v, want %v", test.name, count, waited, test.waits)
				}
				time.Sleep(copyTime)
			})
		}
	}
}

// A candidate is not told of a record that the sweep is about to drop. Promises for other keys do not wait.
func TestPromiseWaitsOnlyForDropsOfItsKeys(t *testing.T) {
	inCluster(t, 360, node.DefaultConfig(), func(c *cluster) {
		s := &slowCopies{Memory: store.NewMemory()}
		p := c.restart(node.Identity{Process: [16]byte{1}, VNodes: 1}, "10.0.1.1:7400", s)
		c.assemble([]*process{p, c.start(1), c.start(1), c.start(1), c.start(1), c.start(1)})
		c.converge(time.Minute)
		dropping := make(chan ring.ID, 1)
		s.beforeDrop.Store(new(func(first ring.ID) {
			dropping <- first
			time.Sleep(copyTime)
		}))
		if _, err := p.disk().Apply(oldRecords(100)); err != nil {
			c.t.Fatal(err)
		}
		select {
		case at := <-dropping:
			f, dropped := copyInFlight{c: c, p: p}, ring.Arc{After: at.Prev(), Through: at}
			f.grant(later(1), ring.Arc{After: at, Through: at.Next()})
			_, before := c.holdings(p, dropped)
			f.grant(later(1), dropped)
			_, after := c.holdings(p, dropped)
			if before[0].Summary.Count != 1 || after[0].Summary.Count != 0 {
				c.t.Errorf("got %d and then %d records, want 1 and 0", before[0].Summary.Count, after[0].Summary.Count)
			}
		case <-time.After(3 * c.cfg.SweepInterval):
			c.t.Fatal("the sweep has dropped nothing")
		}
	})
}

func oldRecords(count int) []node.Record {
	records := make([]node.Record, count)
	for i := range records {
		records[i] = node.Record{Key: fmt.Append(nil, "k", i), Version: node.Version{Time: 1 << 16, Origin: 7}}
	}
	return records
}
