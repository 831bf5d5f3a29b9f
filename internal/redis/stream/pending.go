package stream

import (
	"bytes"
	"slices"
)

// Pending is an entry that a consumer has received but not acknowledged.
type Pending struct {
	ID         ID
	Consumer   []byte
	Delivered  int64 // the time of the last delivery, in Unix milliseconds
	Deliveries int64
}

func (p *Pending) encode() []byte {
	return append(appendNumbers(make([]byte, 0, 10+len(p.Consumer)), p.Delivered, p.Deliveries), p.Consumer...)
}

func decodePending(id ID, value []byte) Pending {
	d := decoder{rest: value}
	p := Pending{ID: id, Delivered: d.number(), Deliveries: d.number()}
	p.Consumer = d.rest
	return p
}

func (g *Group) pendingKey(id ID) []byte { return keyOf(prefix(pendingKind, g.Name), id) }

func ownedKey(group []byte, p *Pending) []byte {
	return keyOf(prefix(ownedKind, group, p.Consumer), p.ID)
}

// Pending returns the pending entry with that ID.
func (g *Group) Pending(id ID) (Pending, bool) {
	value, ok := g.s.c.Record(g.pendingKey(id))
	return decodePending(id, value), ok
}

// Prefetch reads the pages of several pending entries in parallel.
func (g *Group) Prefetch(ids []ID) { g.s.prefetch(prefix(pendingKind, g.Name), ids) }

// SetPending adds or replaces a pending entry. Its consumer must exist.
func (g *Group) SetPending(p Pending) {
	old, existed := g.Pending(p.ID)
	g.s.c.SetRecord(g.pendingKey(p.ID), p.encode())
	if existed && bytes.Equal(old.Consumer, p.Consumer) {
		return
	}
	if existed {
		g.s.c.DeleteRecord(ownedKey(g.Name, &old))
	}
	g.s.c.SetRecord(ownedKey(g.Name, &p), nil)
}

// Acknowledge removes pending entries, and returns how many existed.
func (g *Group) Acknowledge(ids ...ID) int {
	g.Prefetch(ids)
	var owned [][]byte
	for _, id := range ids {
		if p, ok := g.Pending(id); ok {
			g.s.c.DeleteRecord(g.pendingKey(id))
			owned = append(owned, ownedKey(g.Name, &p))
		}
	}
	g.s.c.Prefetch(owned)
	for _, key := range owned {
		g.s.c.DeleteRecord(key)
	}
	return len(owned)
}

// PendingList is a view of the pending entries of a group or of one consumer, in order of their IDs.
type PendingList struct {
	g      *Group
	prefix []byte
}

// AllPending returns the pending entries of the group.
func (g *Group) AllPending() PendingList { return PendingList{g, prefix(pendingKind, g.Name)} }

// PendingOf returns the pending entries of a consumer.
func (g *Group) PendingOf(consumer []byte) PendingList {
	return PendingList{g, prefix(ownedKind, g.Name, consumer)}
}

// Len returns the number of pending entries.
func (l PendingList) Len() int { return l.g.s.count(l.prefix) }

// Bounds returns the lowest and the highest ID, or zero IDs if the list is empty.
func (l PendingList) Bounds() (first, last ID) {
	c := l.g.s.c
	if from, to := l.g.s.section(l.prefix); from < to {
		if ends := c.Pick([]int{from, to - 1}); len(ends) == 4 {
			return idOf(ends[0]), idOf(ends[2])
		}
	}
	return first, last
}

// Range returns at most limit pending entries with IDs from first to last, inclusive. If match is not nil, Range skips
// the entries that it rejects.
func (l PendingList) Range(first, last ID, limit int, match func(*Pending) bool) (found []Pending) {
	const prefetched = 64
	c := l.g.s.c
	from, to := c.Seek(keyOf(l.prefix, first)), c.Seek(append(keyOf(l.prefix, last), 0))
	if match == nil || limit == 0 {
		to = from + min(to-from, limit)
	}
	accept := func(p Pending) bool {
		if match == nil || match(&p) {
			found = append(found, p)
		}
		return len(found) < limit
	}
	if l.prefix[0] == pendingKind {
		c.Records(from, to, func(key, value []byte) bool { return accept(decodePending(idOf(key), value)) })
		return found
	}
	var ids []ID // from the index by consumer, whose records have no values
	resolve := func() bool {
		l.g.Prefetch(ids)
		done := slices.ContainsFunc(ids, func(id ID) bool {
			p, _ := l.g.Pending(id)
			return !accept(p)
		})
		ids = ids[:0]
		return !done
	}
	c.Records(from, to, func(key, _ []byte) bool {
		ids = append(ids, idOf(key))
		return len(ids) < prefetched || resolve()
	})
	resolve()
	return found
}
