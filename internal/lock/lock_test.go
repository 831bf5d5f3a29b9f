package lock

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/access"
)

// refusingRing serves a single holder, so it ignores conditions and TTLs.
type refusingRing struct {
	Ring
	refusals atomic.Int32 // how many more operations it refuses

	mu   sync.Mutex
	keys map[string]node.Result
}

func (r *refusingRing) Do(_ context.Context, op node.Op) (node.Result, error) {
	if left := r.refusals.Add(-1); left >= 0 {
		return node.Result{}, access.ErrCrowded
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if op.Kind != node.OpGet {
		r.keys[string(op.Key)] = node.Result{Found: op.Kind == node.OpPut, Value: op.Value, Version: node.Version{Time: 1}}
	}
	return r.keys[string(op.Key)], nil
}

// ttlRing records the TTL of each write of a lease key.
type ttlRing struct {
	*refusingRing
	ttls chan time.Duration
}

func (r ttlRing) Do(ctx context.Context, op node.Op) (node.Result, error) {
	if op.Kind != node.OpGet && string(op.Key) == "job"+leaseSuffix {
		r.ttls <- op.TTL
	}
	return r.refusingRing.Do(ctx, op)
}

// Every write of the lease covers the minimum hold, so that it also applies to a holder that dies. A delete has no TTL.
func TestLeaseCoversMinHoldAndGrace(t *testing.T) {
	const s = time.Second
	for work, want := range map[time.Duration][]time.Duration{
		1 * s:  {14 * s, 13 * s},
		5 * s:  {14 * s, 12 * s, 11 * s, 9 * s},
		15 * s: {14 * s, 12 * s, 11 * s, 11 * s, 11 * s, 11 * s, 11 * s, 11 * s, 0},
	} {
		raced.Bubble(t, func(t *testing.T) {
			ring := ttlRing{&refusingRing{keys: make(map[string]node.Result)}, make(chan time.Duration, 100)}
			held, err := Acquire(t.Context(), ring, new(Queues), Request{Key: "job", Lease: 10 * s, Grace: s, MinHold: 14 * s})
			if err != nil {
				t.Fatal(err)
			}
			if got := time.Until(held.Deadline()); got != 9*s {
				t.Errorf("the deadline is in %v, want 9s", got)
			}
			time.Sleep(work)
			if err := held.Unlock(); err != nil || ring.keys["job"].Found {
				t.Errorf("got %v and the keys %v, want no fencing token", err, ring.keys)
			}
			var got []time.Duration
			for len(ring.ttls) > 0 {
				got = append(got, <-ring.ttls)
			}
			if !slices.Equal(got, want) {
				t.Errorf("after %v: got the TTLs %v, want %v", work, got, want)
			}
		})
	}
}

// A daemon that a holder has started is no longer nested in its lock once only the minimum hold remains.
func TestWaiterLearnsOnlyActiveHoldersID(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		ring := &refusingRing{keys: make(map[string]node.Result)}
		held, err := Acquire(t.Context(), ring, new(Queues), Request{Key: "job", Lease: DefaultLease, MinHold: time.Hour, Description: "report"})
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		waiter := Request{Key: "job", Lease: DefaultLease, GiveUp: time.Now(), Held: func(id, description string) error {
			got = append(got, id, description)
			return nil
		}}
		for range 2 {
			if _, err := Acquire(t.Context(), ring, new(Queues), waiter); !errors.Is(err, ErrHeld) {
				t.Errorf("got %v, want %v", err, ErrHeld)
			}
			if err := held.Unlock(); err != nil {
				t.Error(err)
			}
		}
		if want := []string{held.ID(), "report", "", "report"}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

// A client reports overload before its deadline. That must end neither the wait for a lock, nor a lease that has time left.
func TestLockOutlastsOverload(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		ring := &refusingRing{keys: make(map[string]node.Result)}
		ring.refusals.Store(10)
		held, err := Acquire(t.Context(), ring, new(Queues), Request{Key: "job", Lease: DefaultLease})
		if err != nil {
			t.Fatal(err)
		}
		ring.refusals.Store(10)
		time.Sleep(2 * DefaultLease)
		if err := held.Unlock(); err != nil {
			t.Error(err)
		}
	})
}
