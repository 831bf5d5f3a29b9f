package overlay

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/node/internal/env"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// distant implements Peers with a fixed round-trip time for each address. Calls to any other address fail. It counts
// the calls to each address.
type distant struct {
	kv.Peers
	trips map[string]time.Duration
	calls map[string]int
}

// Changed implements Peers.
func (d *distant) Changed(_ context.Context, to, _ ring.Ref) error {
	d.calls[to.Addr]++
	trip, ok := d.trips[to.Addr]
	if !ok {
		return kv.ErrUnreachable
	}
	time.Sleep(trip)
	return nil
}

// amongDistant runs f in virtual time, with a new node and candidates for one finger. The candidates have the given
// round-trip times in milliseconds, where 0 means that the candidate is dead.
func amongDistant(t *testing.T, trips []time.Duration, f func(n *Node, peers *distant, candidates []ring.Ref)) {
	t.Helper()
	raced.Bubble(t, func(t *testing.T) {
		peers := &distant{trips: make(map[string]time.Duration), calls: make(map[string]int)}
		var candidates []ring.Ref
		for i, ms := range trips {
			r := ring.Ref{ID: ring.PowerOfTwo(140 + i), Addr: fmt.Sprintf("10.0.0.%d:7400", i+1)}
			candidates = append(candidates, r)
			if ms > 0 {
				peers.trips[r.Addr] = ms * time.Millisecond
			}
		}
		cfg := kv.DefaultConfig()
		cfg.FingerCandidates = len(trips)
		rt := kv.NewLive()
		defer rt.Close()
		var e env.Env
		e.Init(&cfg, kv.Identity{VNodes: 1}, "10.0.0.99:7400", peers, rt, &kv.Events{})
		defer e.Stop()
		o := Overlay{OnChange: func(*Node, *Snapshot, *Snapshot) {}}
		o.Init(&e)
		e.Ring = &o
		f(o.Nodes[0], peers, candidates)
	})
}

// passes refreshes one finger interval the given number of times, and returns the resulting finger.
func passes(n *Node, times int, candidates []ring.Ref) (finger ring.Ref) {
	for range times {
		finger = n.chooseFinger(n.overlay.Context, slices.Clone(candidates))
		n.setFinger(n.Self.ID, finger)
	}
	return finger
}

// Each pass measures a few more candidates, until the nearest one is found. After that, a pass sends one RPC, to the
// finger.
func TestFingerOfTheNearest(t *testing.T) {
	amongDistant(t, []time.Duration{80, 70, 90, 60, 50, 40, 30, 20, 20, 10, 60}, func(n *Node, peers *distant, candidates []ring.Ref) {
		total := func() (sum int) {
			for _, c := range peers.calls {
				sum += c
			}
			return sum
		}
		passes(n, 1, candidates)
		if got := total(); got > maxMeasured+1 {
			t.Errorf("the first pass made %d calls, want %d and one at most", got, maxMeasured)
		}
		if got, want := passes(n, 3, candidates), candidates[9]; got != want {
			t.Errorf("got %v, want %v", got, want)
		}
		before := total()
		passes(n, 10, candidates)
		if got := total() - before; got != 10 || peers.calls[candidates[9].Addr] < 10 {
			t.Errorf("10 passes that change nothing made %d calls, want one each, to the finger", got)
		}
	})
}

// A dead node is never chosen, even if it was the nearest. The next nearest is chosen instead, or the first candidate
// if no other responds.
func TestFingerThatIsDead(t *testing.T) {
	amongDistant(t, []time.Duration{80, 0, 20, 0, 10}, func(n *Node, peers *distant, candidates []ring.Ref) {
		if got, want := passes(n, 2, candidates), candidates[4]; got != want {
			t.Errorf("got %v, want %v", got, want)
		}
		delete(peers.trips, candidates[4].Addr)
		if got, want := passes(n, 1, candidates), candidates[2]; got != want {
			t.Errorf("the nearest is dead: got %v, want %v", got, want)
		}
		clear(peers.trips)
		if got, want := passes(n, 1, candidates), candidates[0]; got != want {
			t.Errorf("all are dead: got %v, want %v", got, want)
		}
	})
}

// A finger is kept until another candidate is at least 25% faster. A local node is never chosen.
func TestFingerThatStays(t *testing.T) {
	amongDistant(t, []time.Duration{100, 100}, func(n *Node, peers *distant, candidates []ring.Ref) {
		o := n.overlay
		o.RoundTrips.Observe(candidates[0].Addr, 100*time.Millisecond)
		passes(n, 1, candidates)
		for _, test := range []struct {
			mean time.Duration
			want ring.Ref
		}{{80 * time.Millisecond, candidates[0]}, {70 * time.Millisecond, candidates[1]}, {120 * time.Millisecond, candidates[1]}, {140 * time.Millisecond, candidates[0]}} {
			peers.trips[candidates[1].Addr] = test.mean
			for range 100 {
				o.RoundTrips.Observe(candidates[1].Addr, test.mean)
			}
			if got := passes(n, 1, candidates); got != test.want {
				t.Errorf("the second takes %v: got %v, want %v", test.mean, got, test.want)
			}
		}
		own := ring.Ref{ID: ring.PowerOfTwo(130), Addr: o.Address}
		if got := passes(n, 1, append([]ring.Ref{candidates[0], own}, candidates[1:]...)); got.Addr == o.Address {
			t.Error("a node of the own process became a finger")
		}
	})
}
