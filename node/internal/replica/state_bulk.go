package replica

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/chordkv/chord/internal/contract/arcset"
	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// bulkAccesses is the barrier between new promises and the store accesses that copy or drop records. Such an access can
// take seconds, and a key range accepts no writes during its election. Unlike with inflight, a change of the promises
// therefore waits only for the accesses that it has outdated: those with a record in the changed key ranges, at whose
// position Promise.Promised or Promise.Filled is no longer what it was when the access entered.
//
// That is safe for the following reasons:
//
//  1. An access enters before it reads any promise, and a change is published before it lists the accesses. Both use
//     the mutex, so either the access sees the change, or the change sees the access.
//  2. An access uses only those two ballots to decide what it does with a record. The pair never returns to an earlier
//     value, because Promised only grows, and Filled loses the promised ballot only together with or after such growth.
//     An access that is not outdated thus does exactly what it would do if it had arrived after the change, which the
//     protocol must tolerate of any delayed message.
//  3. The response to a change says nothing about other key ranges, so their records may still change.
//  4. An access stays outdated until it leaves. A retried request changes nothing itself, but waits like the first one.
//
// Without the wait, an old owner's copy or a sweep could change records after a candidate has read them (mutant
// BulkUnawaited). If Filled were ignored, a copy could overwrite records after Settle has certified them (mutant
// BulkOutlastsSettle).
type bulkAccesses struct {
	mu      sync.Mutex
	running []*bulkAccess
}

// bulkAccess is one access in flight.
type bulkAccess struct {
	places []ring.ID     // of its records
	table  *[]kv.Promise // the published promises when it entered
	wakes  []func()      // called when it leaves; guarded by bulkAccesses.mu
}

// enter registers an access to some ring positions. The caller must check its ballot afterward.
func (b *bulkAccesses) enter(places []ring.ID, published *atomic.Pointer[[]kv.Promise]) *bulkAccess {
	b.mu.Lock()
	defer b.mu.Unlock()
	a := &bulkAccess{places: places, table: published.Load()}
	b.running = append(b.running, a)
	return a
}

// leave ends an access.
func (b *bulkAccesses) leave(a *bulkAccess) {
	b.mu.Lock()
	b.running = slices.DeleteFunc(b.running, func(other *bulkAccess) bool { return other == a })
	wakes := a.wakes
	b.mu.Unlock()
	for _, wake := range wakes {
		wake()
	}
}

// list returns the accesses in flight.
func (b *bulkAccesses) list() []*bulkAccess {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.running)
}

// await calls wake when an access has left.
func (b *bulkAccesses) await(a *bulkAccess, wake func()) {
	b.mu.Lock()
	running := slices.Contains(b.running, a)
	if running {
		a.wakes = append(a.wakes, wake)
	}
	b.mu.Unlock()
	if !running {
		wake()
	}
}

// outdated reports whether a later table has other ballots for any of the access's records within arcs.
func (a *bulkAccess) outdated(table *[]kv.Promise, arcs []ring.Arc) bool {
	if table == a.table || mutant.BulkUnawaited.On() {
		return false
	}
	return slices.ContainsFunc(a.places, func(at ring.ID) bool {
		if !arcset.Contains(arcs, at) {
			return false
		}
		was, is := promiseAt(a.table, at), promiseAt(table, at)
		return was.Promised != is.Promised || (was.Filled != is.Filled && !mutant.BulkOutlastsSettle.On())
	})
}
