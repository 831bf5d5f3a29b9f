package lock

import (
	"context"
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
