package replica

import (
	"encoding/binary"
	"slices"
	"sort"
	"sync"
	"sync/atomic"

	"github.com/chordkv/chord/node/internal/hlc"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// Promises is a server's acceptor state for the whole ring. Client operations read it without a lock.
//
// A change has two stages. Change applies it to a pending table, and Replica.Note waits until that table is on disk and
// has been published in Table. Readers therefore never see a promise that a crash could undo. One task at a time saves
// all pending changes together.
type Promises struct {
	Highest atomic.Uint64 // the highest epoch that this server has seen or used
	earlier uint64        // the highest epoch that was on disk when the server started
	// Table holds the saved promises, sorted by Arc.Through. Unless it is nil or empty, it covers the whole ring, with
	// zero promises where the server has made none. A published table is immutable.
	Table    atomic.Pointer[[]kv.Promise]
	Inflight inflight
	bulk     bulkAccesses

	mu      sync.Mutex
	next    []kv.Promise // the pending table: Table plus the unsaved changes
	changes uint64       // the sequence number of the last change
	stored  uint64       // the sequence number up to which all changes are saved
	storing bool         // a task is saving changes
	waiting []waiter
}

// waiter is a task that is waiting until a change has been saved, or saving it has failed.
type waiter struct {
	change uint64
	done   func(err error)
}

// Observe records an epoch, so that this server's next ballot is newer.
func (d *Promises) Observe(epoch uint64) { hlc.Raise(&d.Highest, epoch) }

// Load initializes the table with the promises that are on disk.
func (d *Promises) Load(stored []kv.Promise) {
	var table []kv.Promise
	for _, s := range stored {
		table = withChange(table, s.Arc, func(p *kv.Promise) {
			s.Arc = p.Arc
			*p = s
		})
		d.Observe(s.Promised.Epoch)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.next = table
	d.Table.Store(&table)
}

// Restored reports whether the server had promises when it started.
func (d *Promises) Restored() bool { return d.earlier != 0 }

// Outdated reports whether this server's knowledge of the replica set may date from before its start, for any part of a
// key range.
func (d *Promises) Outdated(arc ring.Arc) bool {
	return slices.ContainsFunc(d.Within(arc), func(own kv.Promise) bool {
		return !own.Settled.IsZero() && own.Settled.Epoch <= d.earlier
	})
}

// At returns the promise that covers a ring position, or the zero promise. The caller must not modify the result.
func (d *Promises) At(id ring.ID) *kv.Promise { return promiseAt(d.Table.Load(), id) }

func promiseAt(table *[]kv.Promise, id ring.ID) *kv.Promise {
	if table == nil || len(*table) == 0 {
		return &kv.NoPromise
	}
	i, _ := find(*table, id)
	return &(*table)[i%len(*table)]
}

// allPromisedTo reports whether this server has promised exactly the given ballot for all keys of a range. A replica
// whose records are older than Promise.Synced may have forgotten a newer promise, so it confirms no ballot.
func (d *Promises) allPromisedTo(arc ring.Arc, to kv.Ballot) bool {
	if last := d.At(arc.Through); last.Arc == arc { // the common case, which needs no allocation
		return last.Promised == to && !last.Synced.Newer(last.Filled)
	}
	return !slices.ContainsFunc(d.Within(arc), func(p kv.Promise) bool {
		return p.Promised != to || p.Synced.Newer(p.Filled)
	})
}

// Within returns the promises that cover a key range, clipped to that range and in ring order.
func (d *Promises) Within(arc ring.Arc) []kv.Promise {
	table := d.Table.Load()
	if table == nil || len(*table) == 0 {
		return []kv.Promise{{Arc: arc}}
	}
	all := *table
	if len(all) == 1 {
		only := all[0]
		only.Arc = arc
		return []kv.Promise{only}
	}
	first, found := find(all, arc.After)
	if arc.IsFull() { // No promise is split, so the one that straddles the start comes last.
		first = first%len(all) + 1
		return slices.Concat(all[first:], all[:first])
	}
	if found {
		first++
	}
	count := 1
	for count <= len(all) && ring.Between(arc.After, all[(first+count-1)%len(all)].Arc.Through, arc.Through) {
		count++
	}
	parts := make([]kv.Promise, count)
	for i := range parts {
		parts[i] = all[(first+i)%len(all)]
	}
	parts[0].Arc.After, parts[count-1].Arc.Through = arc.After, arc.Through
	return parts
}

// Change applies f to the pending promises of some key ranges. If check is not nil and returns an error for any of
// them, nothing changes. Change returns a sequence number, which the caller must pass to Replica.Note before it acts on
// the change. If f changes nothing, the number is that of the last change, which may still be unsaved.
func (d *Promises) Change(arcs []ring.Arc, check func(*kv.Promise) error, f func(*kv.Promise)) (change uint64, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	table := append(make([]kv.Promise, 0, len(d.next)+2), d.next...) // with room to split two promises
	for _, arc := range arcs {
		table = withChange(table, arc, func(old *kv.Promise) {
			if check != nil && err == nil {
				err = check(old)
			}
			f(old)
		})
	}
	if err != nil {
		return 0, err
	}
	table = mergeAdjacent(table)
	if !slices.EqualFunc(table, d.next, kv.SamePromise) {
		d.next = table
		d.changes++
	}
	return d.changes, nil
}

// await arranges for done to be called when a change has been saved. It returns true if no task is saving changes, in
// which case the caller must start one.
func (d *Promises) await(change uint64, done func(err error)) (store bool) {
	d.mu.Lock()
	if change <= d.stored {
		d.mu.Unlock()
		done(nil)
		return false
	}
	d.waiting = append(d.waiting, waiter{change, done})
	store = !d.storing
	d.storing = true
	d.mu.Unlock()
	return store
}

// unsaved returns the difference between the pending table and the disk: the end positions of the promises to delete,
// and the promises to write. It also returns the pending table itself and the sequence number of its last change.
func (d *Promises) unsaved() (gone []ring.ID, put, table []kv.Promise, change uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	var old []kv.Promise
	if t := d.Table.Load(); t != nil {
		old = *t
	}
	for _, was := range old {
		if i, found := find(d.next, was.Arc.Through); !was.None() && (!found || d.next[i].None()) {
			gone = append(gone, was.Arc.Through)
		}
	}
	for _, now := range d.next {
		if i, found := find(old, now.Arc.Through); !now.None() && (!found || !kv.SamePromise(old[i], now)) {
			put = append(put, now)
		}
	}
	return gone, put, d.next, d.changes
}

// saved records the result of saving all changes up to a sequence number. It returns the tasks that were waiting for
// those changes, and reports whether other tasks are waiting for later ones.
func (d *Promises) saved(change uint64, err error) (over []waiter, more bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err == nil {
		d.stored = change
	}
	d.waiting = slices.DeleteFunc(d.waiting, func(w waiter) bool {
		if w.change <= change {
			over = append(over, w)
		}
		return w.change <= change
	})
	d.storing = len(d.waiting) > 0 // Changes that could not be saved are retried with the next batch.
	return over, d.storing
}

// find returns the index of the promise that ends at a ring position, or the index where it would be inserted.
func find(table []kv.Promise, through ring.ID) (i int, found bool) {
	// slices.BinarySearchFunc would copy a whole promise for each comparison.
	prefix := binary.BigEndian.Uint64(through[:])
	i = sort.Search(len(table), func(i int) bool {
		other := binary.BigEndian.Uint64(table[i].Arc.Through[:])
		return other > prefix || other == prefix && !table[i].Arc.Through.Less(through)
	})
	return i, i < len(table) && table[i].Arc.Through == through
}

// withChange applies f to the promises for exactly the given key range. It modifies the table, and returns it.
func withChange(table []kv.Promise, arc ring.Arc, f func(*kv.Promise)) []kv.Promise {
	table = cut(cut(table, arc.After), arc.Through)
	for i := range table {
		if arc.Contains(table[i].Arc.Through) {
			f(&table[i])
		}
	}
	return table
}

// cut splits the promise that covers a ring position, so that a promise ends at that position.
func cut(table []kv.Promise, at ring.ID) []kv.Promise {
	if len(table) == 0 {
		return []kv.Promise{{Arc: ring.Arc{After: at, Through: at}}}
	}
	i, found := find(table, at)
	if found {
		return table
	}
	next := &table[i%len(table)]
	before := *next
	before.Arc.Through, next.Arc.After = at, at
	return slices.Insert(table, i, before)
}

// mergeAdjacent merges adjacent promises that differ only in their key ranges, which keeps the table small. It works
// in place.
func mergeAdjacent(table []kv.Promise) []kv.Promise {
	kept := table[:0] // The last promise is compared with table[0], which only a promise that is alike can overwrite.
	for i := range table {
		next := &table[(i+1)%len(table)]
		allAlike := i == len(table)-1 && len(kept) == 0
		if allAlike || !next.Alike(&table[i]) {
			kept = append(kept, table[i])
		}
	}
	for i := range kept {
		kept[i].Arc.After = kept[(i+len(kept)-1)%len(kept)].Arc.Through
	}
	return kept
}
