package node_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// If two of the three servers fail, the third reports all keys as unavailable, and names the missing servers. It
// rejects operations until one server returns or Recover is called. After that, it has all keys.
func TestClosed(t *testing.T) {
	for _, recover := range []bool{false, true} {
		t.Run(fmt.Sprintf("recover %v", recover), func(t *testing.T) {
			inCluster(t, 1, node.DefaultConfig(), func(c *cluster) {
				procs := c.bootstrap(3, 4)
				for i := range 30 {
					c.put(procs[i%3], fmt.Sprint("key", i), "value")
				}
				last := procs[0]
				for _, p := range procs[1:] {
					c.kill(p)
				}
				closed := func() (share float64, missed map[string]bool) {
					missed = map[string]bool{}
					for _, n := range last.Status().Nodes {
						for _, e := range n.Closed {
							share += e.Arc.Share()
							for _, m := range e.Missed {
								missed[m.Addr] = true
							}
						}
					}
					return share, missed
				}
				c.eventually(time.Minute, func() error {
					if share, missed := closed(); share < 0.999 || len(missed) != 2 {
						return fmt.Errorf("%.3f of the ring is closed without %v", share, missed)
					}
					return nil
				})
				for i := range 30 {
					if _, err := last.Do(c.t.Context(), put(fmt.Sprint("key", i), "lost", node.Always)); !errors.Is(err, node.ErrConsistency) || !errors.Is(err, node.ErrKeysClosed) || errors.Is(err, node.ErrUnknown) {
						c.t.Errorf("a write of a closed key: %v", err)
					}
				}
				for i := range 30 { // reads at level one still work, as the advice for unavailable keys says
					r, err := last.Do(c.t.Context(), node.Op{Kind: node.OpGet, Key: fmt.Append(nil, "key", i), Level: node.LevelOne})
					if err != nil || string(r.Value) != "value" {
						c.t.Errorf("a read of a closed key from whoever has it: %q, %v", r.Value, err)
					}
				}
				if s := last.Status(); !s.Shut() {
					c.t.Error("all keys are closed, and the status says otherwise")
				}
				before := last.taken.Load()
				if recover {
					if err := last.Recover(c.t.Context(), ring.FullArc()); err != nil {
						c.t.Error(err)
					}
				} else {
					p := c.restart(procs[1].id, procs[1].addr, procs[1].store)
					if err := p.Join(c.t.Context(), []string{last.addr}); err != nil {
						c.t.Fatal(err)
					}
				}
				c.eventually(30*time.Second, func() error {
					if share, _ := closed(); share > 0 {
						return fmt.Errorf("%.3f of the ring is closed", share)
					}
					if opened := last.taken.Load() - before; opened < 4 {
						return fmt.Errorf("%d of 4 nodes say that they have opened their arcs", opened)
					}
					return nil
				})
				for i := range 30 {
					c.wantValue(last, fmt.Sprint("key", i), "value")
				}
				c.put(last, "new", "value")
				if err := last.Recover(c.t.Context(), ring.FullArc()); !errors.Is(err, node.ErrInvalid) {
					c.t.Errorf("when nothing is closed: %v", err)
				}
			})
		})
	}
}

// The writes that a server has accepted after Recover survive the return of the abandoned replicas. That holds even if
// those replicas meet each other first, although they are a majority of the old replica set.
func TestGivenUpComeBack(t *testing.T) {
	for _, between := range []time.Duration{0, 200 * time.Millisecond} {
		inCluster(t, 1, node.DefaultConfig(), func(c *cluster) {
			procs := c.bootstrap(3, testtier.Pick(4, 8))
			last, others := procs[0], procs[1:]
			for i := range 100 {
				c.put(last, fmt.Sprint("key", i), "old")
			}
			for _, p := range others {
				c.kill(p)
			}
			time.Sleep(10 * time.Second) // until the server has found that all keys are unavailable
			if err := last.Recover(c.t.Context(), ring.FullArc()); err != nil {
				c.t.Fatal(err)
			}
			for i := range 100 {
				c.put(last, fmt.Sprint("key", i), "new")
			}
			c.setFar(last.addr, time.Millisecond)
			for _, p := range others {
				if err := c.restart(p.id, p.addr, p.store).Join(c.t.Context(), []string{last.addr}); err != nil {
					c.t.Fatal(err)
				}
				time.Sleep(between)
			}
			c.converge(30 * time.Second)
			for _, p := range c.all() {
				for i := range 100 {
					c.wantValue(p, fmt.Sprint("key", i), "new")
				}
			}
		})
	}
}
