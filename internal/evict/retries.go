package evict

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/node"
)

// A tombstone keeps a late retry from bringing a deleted or evicted value back. If tombstones are purged early, the
// cache must therefore reject every retry whose first attempt may be older than one of them.

// maxDelay is how long a write is assumed to be in flight at most, including the skew between two clocks.
const maxDelay = 11 * time.Second

var errForgotten = fmt.Errorf("%w: %w", node.ErrUnknown, node.ErrForgotten)

// retries remembers when tombstones were last purged early, and which retries were admitted recently.
type retries struct {
	purged atomic.Pointer[time.Time]

	remembers atomic.Bool // admitted is not empty
	mu        sync.Mutex
	admitted  map[node.RequestID]time.Time // a first attempt can arrive after its retry
}

// Disposing records that tombstones are about to be purged early.
func (c *Cache) Disposing() { c.retries.purged.Store(new(time.Now())) }

// checkRetry returns an error if an operation may repeat a write whose evidence has been purged. It also reports
// whether the operation is such a repetition, which must start at once because a purge could begin while it waits.
func (c *Cache) checkRetry(op *node.Op) (repeats bool, err error) {
	r := &c.retries
	if !op.Retry && !r.remembers.Load() {
		return false, nil
	}
	writes := !op.Reads() && (op.Kind != node.OpProgram || op.Floor != 0)
	if !writes || op.Request == (node.RequestID{}) || !c.disposes(op) {
		return false, nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, overtaken := r.admitted[op.Request]; !op.Retry && !overtaken {
		return false, nil
	}
	purged, ageUnknown := r.purged.Load(), op.Retry && op.Age == 0
	if purged != nil && (ageUnknown || time.Since(*purged) < op.Age+maxDelay) {
		return true, errForgotten
	}
	if r.admitted == nil {
		r.admitted = make(map[node.RequestID]time.Time)
	}
	r.admitted[op.Request] = time.Now()
	r.remembers.Store(true)
	return true, nil
}

// disposes reports whether an operation writes keys whose tombstones may be purged early.
func (c *Cache) disposes(op *node.Op) bool {
	if op.Kind != node.OpTxn {
		return c.Disposable(op.Key)
	}
	parts, _ := op.Parts() // the owner rejects an invalid transaction
	for i := range parts {
		if c.Disposable(parts[i].Key) {
			return true
		}
	}
	return false
}

// forgetOld drops the retries whose first attempts can no longer be in flight.
func (r *retries) forgetOld() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id, at := range r.admitted {
		if time.Since(at) > maxDelay {
			delete(r.admitted, id)
		}
	}
	r.remembers.Store(len(r.admitted) > 0)
}
