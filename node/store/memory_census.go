package store

import (
	"github.com/chordkv/chord/internal/contract/census"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// memoryCensus implements census.Store.
type memoryCensus struct{ m *Memory }

// table returns the store's counters. A small store has none until they are first needed, because the simulator may
// create a million stores.
func (c memoryCensus) table() *censusTable {
	if c.m.census.Load() == nil {
		s := c.m.lock(ring.ID{})
		c.m.startCensus(s)
		s.mu.Unlock()
	}
	return c.m.census.Load()
}

// startCensus counts the records of the only shard, which the caller has locked. A store with several shards already
// has its census.
func (m *Memory) startCensus(only *shard) {
	if m.census.Load() != nil {
		return
	}
	t := new(censusTable)
	only.tree.ascend(place{}, func(l leaf) bool {
		t.change(l.place, l.key(), head{}, l.head())
		return true
	})
	m.census.Store(t)
}

func (c memoryCensus) Skip(arc ring.Arc, selected census.Set) (ring.Arc, bool) {
	return c.table().skip(arc, selected)
}

func (c memoryCensus) Journals(arc ring.Arc) ([]kv.Cursor, error) {
	return c.table().findJournals(arc, func(in span, visit func(ring.ID, []byte, head) bool) error {
		s := c.m.rlock(in.first)
		defer s.mu.RUnlock()
		return s.readHeads(in, visit)
	})
}

// Count locks one shard at a time. No cell extends over two shards.
func (c memoryCensus) Count(arcs []ring.Arc, databases census.Set, now int64) (_ census.Sizes, exact bool, err error) {
	t, count := c.table(), newKeyCount(arcs, databases)
	for at, more := (ring.ID{}), true; more && err == nil; more = !at.IsZero() {
		s := c.m.rlock(at)
		overlaps := count.addCells(t, s.site.span())
		err = count.addPartial(s.readHeads)
		if overlaps && count.mayIncludeExpired() {
			s.expiries.subtractFrom(count, 0, uint64(now))
		}
		s.mu.RUnlock()
		at = s.site.span().last.Next()
	}
	return count.sizes, count.withinLimit(), err
}

// readHeads is the spanReader of a locked shard.
func (s *shard) readHeads(in span, visit func(ring.ID, []byte, head) bool) error {
	s.read(place{id: in.first}, in.last, func(l leaf) bool { return visit(l.place, l.key(), l.head()) })
	return nil
}

// subtractFrom subtracts the expired values in the subtree at index i of the heap from a count.
func (e *expiries) subtractFrom(count *keyCount, i int, now uint64) {
	if i >= len(*e) || (*e)[i].at > now || !count.withinLimit() {
		return
	}
	count.subtractExpired((*e)[i].place, (*e)[i].key())
	e.subtractFrom(count, 2*i+1, now)
	e.subtractFrom(count, 2*i+2, now)
}
