package node_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// rarely returns a configuration in which replicas are compared only when the ring changes.
func rarely() node.Config {
	cfg := node.DefaultConfig()
	cfg.RepairInterval, cfg.SweepInterval = 1000*time.Hour, 1000*time.Hour
	return cfg
}

// seed stores records of the given size on one server only.
func (c *cluster) seed(p *process, n, size int) (keys [][]byte) {
	c.t.Helper()
	records := make([]node.Record, n)
	for i := range records {
		v := node.Version{Time: uint64(time.Now().UnixMilli()) << 16, Origin: uint64(i + 1)}
		records[i] = node.Record{Key: fmt.Append(nil, "key", i), Value: make([]byte, size), Version: v}
		keys = append(keys, records[i].Key)
	}
	if _, err := p.disk().Apply(records); err != nil {
		c.t.Fatal(err)
	}
	return keys
}

func TestRepairOnDemand(t *testing.T) {
	inCluster(t, 1, rarely(), func(c *cluster) {
		procs := c.bootstrap(3, 4)
		c.converge(time.Minute)
		keys := c.seed(procs[0], 1000, 10)

		var half ring.Arc // from 0 to the middle of the ring
		half.After, half.Through = ring.ID{}.Prev(), ring.ID{0x7f}
		sent := 0
		err := procs[0].Repair(c.t.Context(), half, func(r node.Repaired) {
			if r.Err != nil || r.Received != 0 || r.Arc.Overlap(half)[0] != r.Arc {
				c.t.Errorf("repaired %+v", r)
			}
			sent += r.Sent
		})
		if err != nil {
			c.t.Fatal(err)
		}
		owned := func(within ring.Arc) (n int) {
			for _, k := range keys {
				for _, v := range procs[0].Status().Nodes {
					if id := ring.Hash(k); within.Contains(id) && v.View.Arc().Contains(id) {
						n++
					}
				}
			}
			return n
		}
		if want := 2 * owned(half); sent != want || want == 0 {
			c.t.Errorf("%d records were sent to two replicas, want %d", sent, want)
		}
		// The other servers own the remaining keys, and fetch their records.
		for _, p := range procs {
			if err := p.Repair(c.t.Context(), ring.FullArc(), nil); err != nil {
				c.t.Fatal(err)
			}
		}
		c.copies(0, keys)

		self := procs[1].Nodes()[0].ID
		if err := procs[0].Repair(c.t.Context(), ring.Arc{After: self.Prev(), Through: self}, nil); !errors.Is(err, node.ErrInvalid) {
			c.t.Errorf("repair of what another owns: %v", err)
		}
		c.kill(procs[2])
		unreachable := 0
		if err := procs[0].Repair(c.t.Context(), ring.FullArc(), func(r node.Repaired) {
			if errors.Is(r.Err, node.ErrUnreachable) {
				unreachable++
			}
		}); !errors.Is(err, node.ErrUnreachable) || unreachable == 0 {
			c.t.Errorf("repair right after a member has died: %v, and %d comparisons with it", err, unreachable)
		}
	})
}

// A repair that takes large records for writes in flight still copies those that never arrive, in both directions.
func TestRoutineRepairOfLargeRecords(t *testing.T) {
	inCluster(t, 1, rarely(), func(c *cluster) {
		procs := c.bootstrap(3, 4)
		c.converge(time.Minute)
		for _, p := range procs {
			c.seed(p, 90, 20_000)
		}
		time.Sleep(time.Second)
		keys := c.seed(procs[0], 100, 20_000) // 90 newer versions, and 10 new keys
		for _, p := range procs {
			if err := p.Repair(c.t.Context(), ring.FullArc(), nil); err != nil {
				c.t.Fatal(err)
			}
		}
		for _, key := range keys {
			want, _, _ := procs[0].store.Get(key)
			for _, p := range procs[1:] {
				if got, ok, err := p.store.Get(key); !ok || got.Version != want.Version {
					c.t.Errorf("%s has version %v of %s (error: %v), want %v", p.addr, got.Version, key, err, want.Version)
				}
			}
		}
	})
}

func TestRepairRate(t *testing.T) {
	cfg := rarely()
	cfg.RepairRate = 100_000
	inCluster(t, 2, cfg, func(c *cluster) {
		procs := c.bootstrap(3, 1)
		c.converge(time.Minute)
		c.seed(procs[0], 3000, 1000)
		began, sent := time.Now(), 0
		ctx, cancel := context.WithCancel(c.t.Context())
		defer cancel()
		go func() { // checks the status after about a third of the repair
			time.Sleep(5 * time.Second)
			s := procs[0].RepairStatus()
			if s.Comparing != 1 || s.Moved == 0 || s.Bytes < 1000*s.Moved || s.Left == 0 || s.LeftTime == 0 {
				c.t.Errorf("status while it repairs: %+v", s)
			}
		}()
		if err := procs[0].Repair(ctx, ring.FullArc(), func(r node.Repaired) { sent += r.Sent }); err != nil {
			c.t.Fatal(err)
		}
		took := time.Since(began)
		if least := time.Duration(sent) * 1000 * time.Second / 100_000; took < least || took > least*3/2 || sent < 1000 {
			c.t.Errorf("%d records of 1,000 bytes took %v at 100,000 bytes a second, want %v and a little more", sent, took, least)
		}
		if s := procs[0].RepairStatus(); s != (node.RepairStatus{}) {
			c.t.Errorf("status afterwards: %+v", s)
		}
	})
}

func TestRepairTakesTurns(t *testing.T) {
	cfg := node.DefaultConfig()
	cfg.RepairArcs, cfg.SettleDelay = 1, 5*time.Millisecond // so that all key ranges of a server are due at about the same time
	inCluster(t, 4, cfg, func(c *cluster) {
		procs := c.bootstrap(4, 8)
		waited, behind := 0, 0
		for range 2000 {
			for _, p := range procs {
				s := p.RepairStatus()
				if s.Comparing > 1 {
					c.t.Fatalf("%d arcs are compared at once, want 1", s.Comparing)
				}
				waited, behind = max(waited, s.Waiting), max(behind, s.Behind)
			}
			time.Sleep(time.Millisecond)
		}
		c.converge(time.Minute)
		if waited == 0 || behind == 0 {
			c.t.Errorf("at most %d arcs were behind and %d waited", behind, waited)
		}
		for _, p := range procs {
			if s := p.RepairStatus(); s.Behind > 0 || s.Waiting > 0 {
				c.t.Errorf("in the end: %+v", s)
			}
		}
	})
}

// Repair finds a few differing keys among many keys with the same hash tag, whose positions are adjacent.
func TestRepairWithinATag(t *testing.T) {
	inCluster(t, 1, node.DefaultConfig(), func(c *cluster) {
		procs := []*process{c.start(2), c.start(2), c.start(2)}
		for _, p := range procs {
			p.SetPlacement(ring.BySlot)
		}
		c.assemble(procs)
		keys := testtier.Pick(3000, 20_000)
		old := node.Version{Time: uint64(time.Now().Add(-time.Hour).UnixMilli()) << 16, Origin: 1}
		for i, p := range procs {
			records := make([]node.Record, 0, keys)
			for k := range keys {
				r := node.Record{Key: fmt.Append(nil, "{tag}", k), Value: []byte("old"), Version: old}
				if k%500 == i { // newer than on the other servers
					r.Value, r.Version.Time = []byte("new"), old.Time+1
				}
				if k%500 != 10+i { // otherwise missing on this server
					records = append(records, r)
				}
			}
			if _, err := p.disk().Apply(records); err != nil {
				t.Fatal(err)
			}
		}
		c.eventually(5*time.Minute, func() error {
			sums := make([]node.Summary, len(procs))
			for i, p := range procs {
				sum, err := p.store.Digest([]ring.Arc{ring.FullArc()})
				if err != nil {
					return err
				}
				sums[i] = sum[0]
			}
			if sums[0].Count != uint64(keys) || sums[1] != sums[0] || sums[2] != sums[0] {
				return fmt.Errorf("the replicas have %v", sums)
			}
			return nil
		})
		for k := range 3 {
			c.wantValue(procs[0], fmt.Sprint("{tag}", 500+k), "new")
		}
	})
}

// If the ring changes during a slow call of Events.Settled, the change is repaired soon, and does not wait for the next
// routine repair.
func TestChangeWhileSettling(t *testing.T) {
	inCluster(t, 1, node.DefaultConfig(), func(c *cluster) {
		c.settled = func() { time.Sleep(700 * time.Millisecond) }
		procs := c.bootstrap(3, 2)
		for range 6 {
			c.join(procs[0], 2)
			time.Sleep(600 * time.Millisecond)
		}
		c.converge(20 * time.Second)
	})
}

// A replica that was briefly down gets the writes that it has missed within seconds of its return.
func TestBackSoon(t *testing.T) {
	inCluster(t, 5, node.DefaultConfig(), func(c *cluster) {
		procs := c.bootstrap(5, 2)
		c.converge(time.Minute)
		held := func() (n int) {
			for _, p := range procs {
				n += p.Status().Repair.Held
			}
			return n
		}
		c.setFault(procs[2].addr, errSilent)
		c.eventually(time.Minute, func() error {
			if held() == 0 {
				return errors.New("nobody waits for it")
			}
			return nil
		})
		keys := c.putMany(100)
		c.setFault(procs[2].addr, nil)
		c.copies(15*time.Second, keys)
	})
}
