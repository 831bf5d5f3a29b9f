package node_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
)

// hearing tells every server of a ring about all servers, as gossip would.
func hearing(c *cluster, procs []*process) {
	for _, subject := range procs {
		tell(procs, func(p *process) { p.HearAlive(c.t.Context(), subject.Nodes()) })
	}
}

func tombstones(procs []*process) (n int64) {
	for _, p := range procs {
		n += p.store.Stats().Tombstones
	}
	return n
}

// A tombstone is kept for the grace period, and is purged afterward, even if a replica was unreachable for a while.
func TestTombstonesAreCollected(t *testing.T) {
	cfg := node.DefaultConfig()
	cfg.TombstoneGrace = testtier.Pick(10*time.Minute, time.Hour)
	inCluster(t, 101, cfg, func(c *cluster) {
		procs := c.bootstrap(5, 1)
		c.converge(10 * time.Second)
		remove := func(prefix string) {
			for i := range 20 {
				key := fmt.Sprint(prefix, i)
				c.put(procs[0], key, "value")
				if _, err := procs[0].Do(c.t.Context(), node.Op{Kind: node.OpDelete, Key: []byte(key)}); err != nil {
					c.t.Fatal(err)
				}
			}
		}
		want := func(what string, few, many int64) {
			t.Helper()
			if got := tombstones(procs); got < few || got > many {
				t.Errorf("%s: %d tombstones, want %d to %d", what, got, few, many)
			}
		}
		remove("young")
		time.Sleep(c.cfg.TombstoneGrace - time.Minute)
		want("before the grace is over", 60, 60)
		time.Sleep(5 * time.Minute)
		want("afterwards", 0, 0)

		remove("missed")
		c.setFault(procs[4].addr, errSilent)
		time.Sleep(c.cfg.Grace / 2)
		c.setFault(procs[4].addr, nil)
		c.converge(time.Minute)
		want("that one has missed", 60, 100)
		time.Sleep(c.cfg.TombstoneGrace + 5*time.Minute)
		want("when he is back", 0, 0)
	})
}
