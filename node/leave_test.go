package node_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// If no other server can take over its records, a server refuses to leave and keeps serving. That applies to the only
// server of a ring, and to the last live server, whose error names the missing servers. It can leave once they are
// back.
func TestLeaveIsRefused(t *testing.T) {
	for _, test := range []struct{ ring, dead int }{{1, 0}, {3, 2}} {
		t.Run(fmt.Sprintf("%d of %d dead", test.dead, test.ring), func(t *testing.T) {
			inCluster(t, 340, node.DefaultConfig(), func(c *cluster) {
				procs := c.bootstrap(test.ring, 4)
				keys := c.putMany(50)
				c.converge(time.Minute)
				dead := procs[1 : 1+test.dead]
				for _, p := range dead {
					c.setFault(p.addr, fmt.Errorf("%w: connection refused", node.ErrUnreachable))
				}
				err := procs[0].Withdraw(c.t.Context())
				wantIs(t, "leave", err, node.ErrConsistency)
				for _, p := range dead {
					if !strings.Contains(fmt.Sprint(err), p.addr) {
						t.Errorf("no %s, which is missed, in: %v", p.addr, err)
					}
				}
				if !procs[0].Ready() {
					t.Error("it is no member any more")
				}
				for _, p := range dead {
					c.setFault(p.addr, nil)
				}
				c.converge(time.Minute)
				c.wantAll(keys)
				if test.ring == 1 {
					return
				}
				if err := procs[0].Withdraw(c.t.Context()); err != nil {
					t.Errorf("with all others: %v", err)
				}
				c.kill(procs[0])
				c.wantAll(keys)
			})
		})
	}
}

// If the other servers fail while a server is leaving, that server waits for them. The keys are available as soon as
// they return.
func TestLeaveWaitsForOthers(t *testing.T) {
	inCluster(t, 341, node.DefaultConfig(), func(c *cluster) {
		procs := c.bootstrap(3, 4)
		keys := c.putMany(50)
		c.converge(time.Minute)
		left := make(chan error, 1)
		procs[0].rt.Go(func() { left <- procs[0].Withdraw(c.t.Context()) })
		c.eventually(time.Minute, func() error {
			if procs[0].Ready() {
				return errors.New("it has not begun to leave")
			}
			return nil
		})
		for _, p := range procs[1:] {
			c.setFault(p.addr, errSilent)
		}
		select {
		case err := <-left:
			t.Errorf("it does not wait for the others: %v", err)
		case <-time.After(time.Minute):
		}
		for _, p := range procs[1:] {
			c.setFault(p.addr, nil)
		}
		if err := <-left; err != nil {
			t.Errorf("with all others: %v", err)
		}
		c.kill(procs[0])
		c.converge(2 * time.Minute)
		c.wantAll(keys)
	})
}

// Unavailable keys do not keep a server from leaving if it is not their replica. The node that takes over its key range
// finds new replicas for that range, although the node's own keys are unavailable.
func TestLeaveBesideClosedKeys(t *testing.T) {
	inCluster(t, 342, node.DefaultConfig(), func(c *cluster) {
		procs := c.bootstrap(8, 1)
		slices.SortFunc(procs, func(a, b *process) int { return a.Nodes()[0].ID.Compare(b.Nodes()[0].ID) })
		keys := c.putMany(100)
		c.converge(time.Minute)
		c.kill(procs[3]) // two of the three replicas of the keys that node 2 owns
		c.kill(procs[4])
		time.Sleep(time.Minute)
		closed := procs[2].Status().Nodes[0].Closed
		if len(closed) == 0 {
			t.Fatal("nothing is closed")
		}
		ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
		defer cancel()
		if err := procs[1].Withdraw(ctx); err != nil {
			t.Fatal(err)
		}
		c.kill(procs[1])
		c.eventually(time.Minute, func() error {
			for _, key := range keys {
				lost := slices.ContainsFunc(closed, func(e *node.ClosedError) bool { return e.Arc.Contains(ring.Hash(key)) })
				if at := c.with(key); !lost && procs[2].Status().Nodes[0].View.Arc().Contains(ring.Hash(key)) && len(at) != 3 {
					return fmt.Errorf("%q is on %v, want 3 processes", key, at)
				}
			}
			return nil
		})
	})
}

// If a leave runs out of time while all other servers are up, the error reports the timeout and blames no server.
func TestLeaveBrokenOff(t *testing.T) {
	cfg := node.DefaultConfig()
	cfg.RepairRate = 20 << 10 // copying takes several seconds
	inCluster(t, 87, cfg, func(c *cluster) {
		procs := c.bootstrap(4, 4)
		c.seed(procs[0], 2000, 100)
		c.converge(time.Minute)
		ctx, cancel := context.WithTimeout(c.t.Context(), time.Second)
		defer cancel()
		err := procs[0].Leave(ctx)
		if !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "other servers have not yet taken over") {
			t.Errorf("got %v, want that other servers have not yet taken over", err)
		}
	})
}
