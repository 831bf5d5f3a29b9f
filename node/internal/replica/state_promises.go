package replica

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/chordkv/chord/node/internal/hlc"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// Promises are all promises of a process, which cover the ring, and are on its disk. Operations of clients read the
// stored ones without a lock. A change is stored before the process acts on it; one task at a time stores all changes
// that have come meanwhile.
type Promises struct {
	Highest  atomic.Uint64                // the highest epoch that was heard of or given
	earlier  uint64                       // the highest that was on the disk at the start
	Table    atomic.Pointer[[]kv.Promise] // the stored promises, by Arc.Through; nil: there are none. They cover the circle, with zero promises where the process has made none
	Inflight inflight

	mu      sync.Mutex
	next    []kv.Promise // table with the changes that are not stored yet
	changes uint64       // number of the last one
	stored  uint64       // number of the last one that is stored, with all before it
	storing bool
	waiting []waiter
}

// waiter is a task that waits until a change is stored, or cannot be.
type waiter struct {
	change uint64
	done   func(err error)
}

// Observe takes note of an epoch that another process has given.
func (d *Promises) Observe(epoch uint64) { hlc.Raise(&d.Highest, epoch) }

// Load begins with the promises that are on the disk.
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

// Outdated reports whether what this process knows of the group of an arc, or of a part of it, may be from before it
// was started.
func (d *Promises) Outdated(arc ring.Arc) bool {
	return slices.ContainsFunc(d.Within(arc), func(own kv.Promise) bool { return !own.Settled.IsZero() && own.Settled.Epoch <= d.earlier })
}

// At returns the promise that covers a place, zero if there is none.
func (d *Promises) At(id ring.ID) *kv.Promise {
	table := d.Table.Load()
	if table == nil || len(*table) == 0 {
		return &kv.NoPromise
	}
	return &(*table)[covering(*table, id)]
}

// allPromisedTo reports whether the promises of an arc are all to one ballot. A replica whose records are older than
// Promise.Synced may have forgotten a newer promise, so it vouches for no ballot.
func (d *Promises) allPromisedTo(arc ring.Arc, to kv.Ballot) bool {
	if last := d.At(arc.Through); last.Arc == arc { // as nearly always
		return last.Promised == to && !last.Synced.Newer(last.Filled)
	}
	return !slices.ContainsFunc(d.Within(arc), func(p kv.Promise) bool { return p.Promised != to || p.Synced.Newer(p.Filled) })
}

// Within returns the promises that cover an arc, cut to it, in ring order.
func (d *Promises) Within(arc ring.Arc) []kv.Promise {
	table := d.Table.Load()
	if table == nil || len(*table) == 0 {
		return []kv.Promise{{Arc: arc}}
	}
	var parts []kv.Promise
	for _, promise := range *table {
		for _, part := range arc.Overlap(promise.Arc) {
			promise.Arc = part
			parts = append(parts, promise)
		}
	}
	slices.SortFunc(parts, func(a, b kv.Promise) int {
		return ring.Distance(arc.After, a.Arc.After).Compare(ring.Distance(arc.After, b.Arc.After))
	})
	return parts
}

// Change applies f to the promises of arcs, unless check objects to one. It returns the number of the change, which
// has to be stored before this process acts on it.
func (d *Promises) Change(arcs []ring.Arc, check func(*kv.Promise) error, f func(*kv.Promise)) (change uint64, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	table := d.next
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

// await calls done when a change is stored. It reports whether the caller has to store the changes, because no other
// task does.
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

// unsaved returns what the store lacks: the places where promises end that are to be removed, and the promises to be
// stored. table is what the store has then, up to the given change.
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

// saved notes that the changes up to a number are stored, or why they are not. It returns the tasks that have waited
// for them, and whether others wait for later changes.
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
	d.storing = len(d.waiting) > 0 // changes that could not be stored are tried again with the next one
	return over, d.storing
}

// find returns the index of the promise whose arc ends at a place, or where it would be.
func find(table []kv.Promise, through ring.ID) (i int, found bool) {
	return slices.BinarySearchFunc(table, through, func(d kv.Promise, id ring.ID) int { return d.Arc.Through.Compare(id) })
}

// covering returns the index of the promise that covers a place; the table must not be empty.
func covering(table []kv.Promise, id ring.ID) int {
	i, _ := find(table, id)
	return i % len(table)
}

// withChange returns a copy of a table in which f has changed the promises of an arc.
func withChange(table []kv.Promise, arc ring.Arc, f func(*kv.Promise)) []kv.Promise {
	table = cut(cut(slices.Clone(table), arc.After), arc.Through)
	for i := range table {
		if arc.Contains(table[i].Arc.Through) {
			f(&table[i])
		}
	}
	return table
}

// cut makes a promise end at a place, by splitting the one that covers it.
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

// mergeAdjacent makes one promise of neighbors that differ only in their arcs.
func mergeAdjacent(table []kv.Promise) []kv.Promise {
	kept := make([]kv.Promise, 0, len(table))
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
