package node_test

import (
	"errors"
	"testing"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

// later returns a ballot that is newer than all ballots that the ring has used so far.
func later(n uint64) node.Ballot {
	return node.Ballot{Epoch: uint64(time.Now().Add(time.Second).UnixMilli())<<16 + n, Owner: ring.ID{1}}
}

// A replica accepts an owner that has obtained its promise and synchronized its records, until it promises a newer
// ballot.
func TestWhomAMemberHeeds(t *testing.T) {
	inCluster(t, 390, node.DefaultConfig(), func(c *cluster) {
		s := &crowded{Memory: store.NewMemory()}
		p := c.restart(node.Identity{Process: [16]byte{1}, VNodes: 1}, "10.0.1.1:7400", s)
		c.assemble([]*process{p, c.start(1), c.start(1)})
		c.converge(time.Minute)
		ctx, self := c.t.Context(), node.Member{}
		own, _ := c.holdings(p, ring.FullArc())
		one, two, three := later(1), later(2), later(3)
		records := []node.Record{{Key: []byte("k"), Value: []byte("v"), Version: node.Version{Time: uint64(time.Now().UnixMilli()) << 16, Origin: 7}}}
		grant := func(ballot node.Ballot) {
			c.t.Helper()
			if _, err := p.Grant(ctx, self, ballot, []ring.Arc{ring.FullArc()}); err != nil {
				c.t.Fatal(err)
			}
		}
		settle := func(d node.Promise) {
			c.t.Helper()
			d.Arc, d.Group = ring.FullArc(), []node.Member{own}
			if err := p.Settle(ctx, self, []node.Promise{d}); err != nil {
				c.t.Fatal(err)
			}
		}
		apply := func(by node.Ballot, replaces []node.Version) error {
			_, err := p.Apply(ctx, self, by, records, replaces)
			return err
		}
		grant(one)
		wantIs(c.t, "a write by who has not given the records", apply(one, nil), node.ErrNotFilled)
		wantIs(c.t, "records of somebody who was promised nothing", apply(two, make([]node.Version, 1)), node.ErrNotFilled)
		settle(node.Promise{Settled: one, Filled: one})
		unpromised := node.Promise{Arc: ring.FullArc(), Settled: two, Filled: two, Group: []node.Member{own}}
		wantIs(c.t, "the result of an election whose promise is not on this disk", p.Settle(ctx, self, []node.Promise{unpromised}), node.ErrNotFilled)
		wantIs(c.t, "a write by the winner of that election", apply(two, nil), node.ErrNotFilled)
		s.slow.Store(true)
		stored := make(chan error, 1)
		p.rt.Go(func() { stored <- apply(one, nil) })
		time.Sleep(time.Millisecond)
		g, err := p.Grant(ctx, self, two, []ring.Arc{ring.FullArc()})
		if err != nil || len(g.Holdings) != 1 || g.Holdings[0].Summary.Count != 1 {
			c.t.Errorf("a promise while a write is being stored: %+v, %v", g.Holdings, err)
		}
		if err := <-stored; err != nil {
			c.t.Error(err)
		}
		wantIs(c.t, "a write by who was replaced", apply(one, nil), node.ErrSuperseded)
		_, err = p.Fetch(ctx, self, one, []node.Want{{Key: []byte("k")}})
		wantIs(c.t, "a read by who was replaced", err, node.ErrSuperseded)

		other := node.Member{Process: ring.ID{9}, Birth: 1, Addr: "10.9.9.9:7400"}
		grant(three)
		for _, before := range [][]node.Member{{other}, nil} {
			settle(node.Promise{Settled: three, Filled: three, Before: before})
			found, err := p.Fetch(ctx, self, node.Ballot{}, []node.Want{{Key: []byte("k")}})
			if err != nil || (found[0].Title == three) != (before == nil) {
				c.t.Errorf("a read without the owner, after a change from %v: %+v, %v", before, found, err)
			}
		}
	})
}

// If the store cannot save a promise, the replica has promised nothing. The next request succeeds once the store works
// again.
func TestPromiseThatCannotBeNoted(t *testing.T) {
	inCluster(t, 391, node.DefaultConfig(), func(c *cluster) {
		s := &crowded{Memory: store.NewMemory()}
		p := c.restart(node.Identity{Process: [16]byte{1}, VNodes: 1}, "10.0.1.1:7400", s)
		c.assemble([]*process{p, c.start(1), c.start(1)})
		c.put(p, "k", "v")
		s.deaf.Store(true)
		_, err := p.Grant(c.t.Context(), node.Member{}, later(1), []ring.Arc{ring.FullArc()})
		wantIs(c.t, "a promise that is not noted", err, node.ErrStoreFull)
		s.deaf.Store(false)
		if _, err := p.Grant(c.t.Context(), node.Member{}, later(1), []ring.Arc{ring.FullArc()}); err != nil {
			c.t.Error(err)
		}
		if _, err := p.Grant(c.t.Context(), node.Member{}, node.Ballot{Epoch: 2}, []ring.Arc{ring.FullArc()}); !errors.Is(err, node.ErrSuperseded) {
			c.t.Errorf("an older promise after that: %v", err)
		}
		c.converge(time.Minute)
		c.wantValue(p, "k", "v")
	})
}

// A server that returns without its records is a different replica than before.
func TestMemberThatLostItsStore(t *testing.T) {
	inCluster(t, 392, node.DefaultConfig(), func(c *cluster) {
		procs := c.bootstrap(3, 1)
		was, _ := c.holdings(procs[0], ring.FullArc())
		c.kill(procs[0])
		back := c.restart(procs[0].id, procs[0].addr, store.NewMemory())
		if err := back.Join(c.t.Context(), []string{procs[1].addr}); err != nil {
			c.t.Fatal(err)
		}
		_, err := back.Grant(c.t.Context(), was, later(1), []ring.Arc{ring.FullArc()})
		wantIs(c.t, "a call for the member that has lost its records", err, node.ErrAnother)
	})
}

// A replica that receives an owner's records remembers their requests, even after the records are overwritten.
func TestRequestsOfRecordsThatWereSent(t *testing.T) {
	inCluster(t, 394, node.DefaultConfig(), func(c *cluster) {
		p, ballot, was := c.bootstrap(3, 1)[0], later(1), node.Version{}
		_, err := p.Grant(c.t.Context(), node.Member{}, ballot, []ring.Arc{ring.FullArc()})
		for i := range uint64(2) {
			r := node.Record{Key: []byte("k"), Version: node.Version{Time: 1 + i, Origin: 7}, Request: node.RequestID{1 + byte(i)}}
			_, failed := p.Apply(c.t.Context(), node.Member{}, ballot, []node.Record{r}, []node.Version{was})
			err, was = errors.Join(err, failed), r.Version
		}
		found, failed := p.Fetch(c.t.Context(), node.Member{}, node.Ballot{}, []node.Want{{Key: []byte("k"), Request: node.RequestID{1}}})
		if err != nil || failed != nil || found[0].Version != was || found[0].Given.Time != 1 {
			c.t.Errorf("a request that was overwritten: %+v, %v, %v", found, err, failed)
		}
	})
}

// A late message from an earlier candidate changes nothing but the known replica sets, once a newer owner exists. A
// late synchronization message from the current owner changes nothing either, once the replica is in sync.
func TestLateMessages(t *testing.T) {
	inCluster(t, 393, node.DefaultConfig(), func(c *cluster) {
		p := c.bootstrap(3, 1)[0]
		c.converge(time.Minute)
		ctx, self, full := c.t.Context(), node.Member{}, []ring.Arc{ring.FullArc()}
		own, _ := c.holdings(p, ring.FullArc())
		old, now := later(1), later(2)
		at := func(n int) node.Version {
			return node.Version{Time: uint64(time.Now().UnixMilli())<<16 + uint64(n), Origin: 7}
		}
		first, second := at(1), at(2)
		record := func(v node.Version, value string) []node.Record {
			return []node.Record{{Key: []byte("k"), Value: []byte(value), Version: v}}
		}
		settle := func(ballot node.Ballot, group ...node.Member) error {
			return p.Settle(ctx, self, []node.Promise{{Arc: ring.FullArc(), Settled: ballot, Filled: ballot, Group: group}})
		}
		if _, err := p.Grant(ctx, self, now, full); err != nil {
			c.t.Fatal(err)
		}
		if _, err := p.Apply(ctx, self, now, record(first, "given"), make([]node.Version, 1)); err != nil {
			c.t.Fatal(err)
		}
		if err := settle(now, own); err != nil {
			c.t.Fatal(err)
		}
		if _, err := p.Apply(ctx, self, now, record(second, "written"), nil); err != nil {
			c.t.Fatal(err)
		}

		_, err := p.Grant(ctx, self, old, full)
		wantIs(c.t, "a late question for a promise", err, node.ErrSuperseded)
		_, err = p.Apply(ctx, self, old, record(at(3), "late"), nil)
		wantIs(c.t, "a late write", err, node.ErrSuperseded)
		_, err = p.Apply(ctx, self, old, record(at(3), "late"), []node.Version{second})
		wantIs(c.t, "late records", err, node.ErrSuperseded)
		wantIs(c.t, "a late promise", settle(old, own, node.Member{Process: ring.ID{9}, Birth: 1}), node.ErrSuperseded)
		for _, late := range [][]node.Record{record(first, "given"), {{Key: []byte("k")}}} { // the first would replace the written record, and the second would remove it
			if _, err := p.Apply(ctx, self, now, late, []node.Version{second}); err != nil {
				c.t.Error(err)
			}
		}

		_, here := c.holdings(p, ring.FullArc())
		if d := here[0].Deed; len(here) != 1 || d.Promised != now || d.Settled != now || d.Filled != now || len(d.Group) != 1 {
			c.t.Errorf("the promise is %+v", here)
		}
		if r, _, err := p.disk().Get([]byte("k")); err != nil || string(r.Value) != "written" || r.Version != second {
			c.t.Errorf("the record is %q of %v, %v", r.Value, r.Version, err)
		}
	})
}
