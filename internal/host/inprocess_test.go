package host

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
)

// startRing is runRing for n processes that gossip at a pace.
func startRing(t *testing.T, n int, pace time.Duration) Ring {
	t.Helper()
	cfgs := make([]Config, n)
	for i := range cfgs {
		cfgs[i] = inMemory()
		cfgs[i].GossipPace = pace
	}
	return runRing(t, cfgs, Options{})
}

// runRing starts processes that are a ring from the start, and stops them at the end of the test.
func runRing(t *testing.T, cfgs []Config, o Options) Ring {
	t.Helper()
	stop, end := context.WithCancel(context.Background())
	o.TuneStore = smallStore
	r, err := StartRing(stop, cfgs, o)
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan error)
	go func() { done <- r.Run(stop, context.Background()) }()
	t.Cleanup(func() {
		end()
		if err := <-done; err != nil {
			t.Errorf("stop: %v", err)
		}
	})
	return r
}

// When processes have left, at whatever pace there is gossip, the others know that, and wait neither for them nor for
// their copies: a key that never was is not found, and no arc is held.
func TestLeavesAreHeard(t *testing.T) {
	for _, pace := range []time.Duration{1500 * time.Millisecond, time.Minute}[:testtier.Pick(1, 2)] {
		memnet.Run(t, pace.String(), func(t *testing.T) {
			d := startRing(t, 6, pace)
			put(t, d[0].local.Addr, "hello", "world")
			for _, p := range d[3:] {
				if err := p.leaveForOperator(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
			rest := d[:3]
			eventually(t, func() error {
				for _, p := range rest {
					if s := p.core.RepairStatus(); s.Held+s.Behind > 0 {
						return fmt.Errorf("%s: %d arcs wait for copies, %d are not settled", p.local.Addr, s.Held, s.Behind)
					}
				}
				return nil
			})
			for i := range 60 {
				key := fmt.Append(nil, "missing-", i)
				if r, err := rest[i%3].core.Do(t.Context(), node.Op{Kind: node.OpGet, Key: key}); r.Found || err != nil {
					t.Errorf("get %q: found %v, %v", key, r.Found, err)
				}
			}
			wantValue(t, rest[0].local.Addr, "hello", "world")
		})
	}
}
