package node_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/chordkv/chord/node"
)

// purge deletes a key, and waits until its tombstone is gone. All replica sets have then recorded that they are in sync.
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
		c.setFar(guest.addr, 20*time.Millisecond) // so that former replicas respond before a quorum has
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
