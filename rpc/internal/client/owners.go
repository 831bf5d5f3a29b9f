package client

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/chordkv/chord/ring"
)

// ownedArc is a cache entry: a virtual node and the key range that it owned when it last responded.
type ownedArc struct {
	owner ring.Ref
	arc   ring.Arc
}

// arcTable caches the owners of key ranges. Its ranges do not overlap, and are sorted by their ends. Lookups read a
// snapshot without a lock. Updates copy the snapshot, which is affordable because they are rare once the ring is known.
type arcTable struct {
	max  int
	snap atomic.Pointer[[]*ownedArc]
	mu   sync.Mutex // serializes changes
}

func newArcTable(max int) *arcTable {
	t := &arcTable{max: max}
	t.snap.Store(new([]*ownedArc))
	return t
}

// lookup returns the entry whose key range contains id, or nil.
func (t *arcTable) lookup(id ring.ID) *ownedArc {
	arcs := *t.snap.Load()
	if len(arcs) == 0 {
		return nil
	}
	// Only the first range that ends at or after id can contain id. After the last range, the search wraps around to
	// the first.
	i, _ := slices.BinarySearchFunc(arcs, id, func(a *ownedArc, id ring.ID) int { return a.arc.Through.Compare(id) })
	if a := arcs[i%len(arcs)]; a.arc.Contains(id) {
		return a
	}
	return nil
}

// learn caches the owner of a key range, and drops all entries that overlap the range. A full table evicts a random
// entry.
func (t *arcTable) learn(owner ring.Ref, arc ring.Arc) {
	learned := &ownedArc{owner: owner, arc: arc}
	known := func() bool {
		a := t.lookup(arc.Through)
		return a != nil && *a == *learned
	}
	if known() {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if known() {
		return // another goroutine has added the entry meanwhile
	}
	old := *t.snap.Load()
	arcs := make([]*ownedArc, 0, len(old)+1)
	for _, a := range old {
		// Two ranges overlap if and only if one of them contains the end of the other.
		if !a.arc.Contains(arc.Through) && !arc.Contains(a.arc.Through) {
			arcs = append(arcs, a)
		}
	}
	if len(arcs) == t.max {
		i := random.IntN(len(arcs))
		arcs = slices.Delete(arcs, i, i+1)
	}
	i, _ := slices.BinarySearchFunc(arcs, arc.Through, func(a *ownedArc, id ring.ID) int { return a.arc.Through.Compare(id) })
	arcs = slices.Insert(arcs, i, learned)
	t.snap.Store(&arcs)
}

// forget removes an entry that proved wrong, unless it has been replaced since it was looked up.
func (t *arcTable) forget(wrong *ownedArc) {
	t.remove(func(a *ownedArc) bool { return a == wrong })
}

// forgetServer removes all entries of an unreachable server.
func (t *arcTable) forgetServer(addr string) {
	t.remove(func(a *ownedArc) bool { return a.owner.Addr == addr })
}

func (t *arcTable) remove(drop func(*ownedArc) bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	old := *t.snap.Load()
	if !slices.ContainsFunc(old, drop) {
		return
	}
	arcs := slices.DeleteFunc(slices.Clone(old), drop)
	t.snap.Store(&arcs)
}
