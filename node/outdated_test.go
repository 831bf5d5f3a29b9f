package node_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

// purge deletes a key, and waits until its tombstone is gone. All replica sets have then recorded Promise.Synced.
func (c *cluster) purge(via *process) {
	c.t.Helper()
	key := []byte("purged")
	if _, err := via.Do(c.t.Context(), node.Op{Kind: node.OpDelete, Key: key}); err != nil {
		c.t.Fatal(err)
	}
	c.eventually(3*c.cfg.TombstoneGrace, func() error {
		if at := c.with(key); len(at) > 0 {
			return fmt.Errorf("%v still store the tombstone", at)
		}
		return nil
	})
	time.Sleep(2 * c.cfg.RepairInterval)
}

// A server that has left a replica set drops its records, which must not be taken for a rollback of its disk.
func TestFormerReplicaIsNotOutdated(t *testing.T) {
	inCluster(t, 33, node.DefaultConfig(), func(c *cluster) {
		procs := c.bootstrap(3, 4)
		c.converge(time.Minute)
		for i := range 100 {
			c.put(procs[0], fmt.Sprint("k", i), "v")
		}
		c.purge(procs[0])
		guest := c.join(procs[0], 4)
		c.converge(time.Minute)
		time.Sleep(10 * time.Minute)
		c.setFar(guest.addr, 20*time.Millisecond) // so that the former replicas respond before a quorum has responded
		if err := guest.Leave(c.t.Context()); err != nil {
			t.Fatal(err)
		}
		c.kill(guest)
		c.converge(time.Minute)
		if n := c.outdated.Load(); n > 0 {
			t.Errorf("%d reports of an outdated disk, although no server has restarted", n)
		}
	})
}

// A replica that has set its records aside lacks the records of Promise.Synced too, but its disk was not rolled back.
func TestRetiredReplicaIsNotReported(t *testing.T) {
	inCluster(t, 33, node.DefaultConfig(), func(c *cluster) {
		procs, ctx := c.bootstrap(3, 1), c.t.Context()
		keys := c.putMany(10)
		c.purge(procs[0])
		results, _ := procs[0].store.Deeds()
		ballot := node.Ballot{Epoch: 1<<62 + 1, Owner: ring.ID{1}}
		for i, p := range procs {
			for k := range results {
				r := &results[k]
				r.Settled, r.Filled, r.Lineage = ballot, ballot, node.Lineage{Forced: 1 << 62, By: ballot.Owner, Since: 1}
				if i == len(procs)-1 {
					r.Filled = node.Ballot{}
				}
			}
			_, err := p.Grant(ctx, node.Member{}, ballot, []ring.Arc{ring.FullArc()})
			if err := errors.Join(err, p.Settle(ctx, node.Member{}, results)); err != nil {
				c.t.Fatal(err)
			}
		}
		time.Sleep(2 * c.cfg.RepairInterval)
		c.converge(time.Minute)
		c.wantAll(keys)
		if n := c.outdated.Load(); n > 0 {
			t.Errorf("%d reports of an outdated disk, although no server has restarted", n)
		}
	})
}

// An outdated replica responds, but does not count. Every server must report the missing quorum and its reason, instead
// of retrying until the client's timeout.
func TestOutdatedReplicaIsNoQuorum(t *testing.T) {
	inCluster(t, 34, node.DefaultConfig(), func(c *cluster) {
		procs := c.bootstrap(3, 4)
		c.converge(time.Minute)
		old, snapshot := procs[0], store.NewMemory()
		promises, err := old.store.Deeds()
		if err = errors.Join(err, snapshot.SetBirth(old.store.Birth()), snapshot.SetDeeds(nil, promises)); err != nil {
			t.Fatal(err)
		}
		c.purge(old)
		c.kill(old)
		c.kill(procs[1])
		c.ideal(time.Minute)
		time.Sleep(time.Minute)
		if err := c.restart(old.id, old.addr, snapshot).Join(c.t.Context(), []string{procs[2].addr}); err != nil {
			t.Fatal(err)
		}
		c.ideal(time.Minute)
		time.Sleep(time.Minute)
		for _, p := range c.all() {
			for i := range 8 {
				ctx, cancel := context.WithTimeout(c.t.Context(), time.Second)
				_, err := p.Do(ctx, putOp(fmt.Sprint("k", i), "v"))
				if cancel(); !errors.Is(err, node.ErrKeysClosed) || !strings.Contains(err.Error(), "outdated disk snapshot") {
					t.Errorf("through %s: got %v, want no quorum because of the snapshot", p.addr, err)
				}
			}
		}
	})
}
