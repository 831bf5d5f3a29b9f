package node_test

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

// unreadableStore is a store whose digests or records can become unreadable.
type unreadableStore struct {
	node.Store
	digests, records atomic.Bool
}

func (s *unreadableStore) Digest(arcs []ring.Arc) ([]node.Summary, error) {
	if s.digests.Load() {
		return nil, node.ErrStore
	}
	return s.Store.Digest(arcs)
}

func (s *unreadableStore) GetAt(at ring.ID, key []byte) (node.Record, bool, error) {
	if s.records.Load() {
		return node.Record{}, false, node.ErrStore
	}
	return s.Store.GetAt(at, key)
}

// withUnreadableStore returns a ring with keys, and the store of its first server.
func (c *cluster) withUnreadableStore(servers int) ([]*process, *unreadableStore) {
	s := &unreadableStore{Store: store.NewMemory()}
	procs := []*process{c.restart(node.Identity{Process: [16]byte{99}, VNodes: 2}, "10.0.2.1:7400", s)}
	for range servers - 1 {
		procs = append(procs, c.start(2))
	}
	c.assemble(procs)
	c.putMany(100)
	c.converge(time.Minute)
	return procs, s
}

// A new replica waits if its owner cannot read the records, or cannot compare them with another replica.
func TestStalledCopyNamesTheServerAtFault(t *testing.T) {
	for owner, name := range []string{"the owner", "another replica"} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, 1, node.DefaultConfig(), func(c *cluster) {
				procs, s := c.withUnreadableStore(2)
				s.records.Store(owner == 0)
				s.digests.Store(owner == 1)
				learner := c.start(1)
				c.joinInBackground(learner, procs[1])
				time.Sleep(10 * time.Second)
				c.eventually(10*time.Second, func() error {
					behind := procs[owner].Internal(contract.InModule{}).Replication().Behind
					for _, l := range behind {
						if l.Addr == learner.addr && l.BlockedBy == procs[0].addr && l.Error != "" {
							return nil
						}
					}
					return fmt.Errorf("got %+v, want %s blocked by %s", behind, learner.addr, procs[0].addr)
				})
			})
		})
	}
}

// A failing replica prevents the election that would store another replica's new address.
func TestRepairFindsAMovedReplica(t *testing.T) {
	cfg := node.DefaultConfig()
	cfg.Replicas = 5 // so that a quorum is left
	inCluster(t, 1, cfg, func(c *cluster) {
		procs, s := c.withUnreadableStore(5)
		s.digests.Store(true)
		c.kill(procs[1])
		moved := c.restart(procs[1].id, "10.0.2.2:7400", procs[1].store)
		c.joinInBackground(moved, procs[2])
		time.Sleep(20 * time.Second)
		var compared []string
		for _, p := range procs[2:] {
			_ = p.Repair(c.t.Context(), ring.FullArc(), func(r node.Repaired) { // the failing replica causes an error
				compared = append(compared, r.Peer.Addr)
			})
		}
		if slices.Contains(compared, procs[1].addr) || !slices.Contains(compared, moved.addr) {
			c.t.Errorf("the repairs have used %v, want %s instead of %s", compared, moved.addr, procs[1].addr)
		}
	})
}
