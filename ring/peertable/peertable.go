package peertable

import "sync/atomic"

// Table has a word for each of many processes: 24 bits of the hash of its address, never all zero, and 40 that say
// something about it. A zero word is none.
//
// It is a cache, not a record: a peer has one of a few places by its hash, peers of one hash share a word, and what is
// to become of a newcomer when all of its places are taken is for the user to say. So it is small enough for a million
// processes in one program, and read without a lock.
type Table struct {
	rows atomic.Pointer[[]Row] // its length is a power of two
}

// Row is the places that a peer can have: one cache line. A table grows when one of its rows is full.
type Row [8]atomic.Uint64

// MostRows is how many rows a table has at most: 32 KB, with places for as many peers as there are in the routing
// table.
const MostRows = 512

// Bits are those that say something about a peer.
const Bits = 40

// Hash is FNV-1a, scrambled, because addresses that differ in the last character alone hardly differ in its high
// bits, and cut to 24 bits that are not all zero.
func Hash(addr string) uint64 {
	h := uint64(14695981039346656037)
	for i := range len(addr) {
		h = (h ^ uint64(addr[i])) * 1099511628211
	}
	h = (h ^ h>>32) * 0xbf58476d1ce4e5b9
	return max(h>>Bits, 1)
}

// Rows returns all places, nil if nobody has one yet.
func (t *Table) Rows() []Row {
	if rows := t.rows.Load(); rows != nil {
		return *rows
	}
	return nil
}

// Find returns the word of a peer, zero if there is none.
func (t *Table) Find(hash uint64) uint64 {
	table := t.rows.Load()
	if table == nil {
		return 0
	}
	word, _ := findIn(*table, hash)
	return word
}

// findIn returns the word of a peer and its place. If there is none, the place is one that it may take; nil if all
// are taken.
func findIn(table []Row, hash uint64) (uint64, *atomic.Uint64) {
	var free *atomic.Uint64
	row := rowOf(table, hash)
	for i := range row {
		slot := &row[i]
		word := slot.Load()
		if word != 0 && word>>Bits == hash {
			return word, slot
		}
		if word == 0 && free == nil {
			free = slot
		}
	}
	return 0, free
}

// rowOf returns the row of a table that has the places of a peer.
func rowOf(table []Row, hash uint64) *Row { return &table[hash>>1&uint64(len(table)-1)] }

// Taken returns the place that a newcomer is to take when all of its are taken.
func (t *Table) Taken(hash uint64) *atomic.Uint64 {
	return &rowOf(*t.rows.Load(), hash)[hash>>21&7]
}

// Place is Find in the table, which grows if all places of the peer are taken and it may.
func (t *Table) Place(hash uint64) (uint64, *atomic.Uint64) {
	// Bound: the table is larger each time around.
	for rows := 1; ; rows *= 2 {
		table := t.sized(rows)
		rows = len(table)
		if word, slot := findIn(table, hash); slot != nil || rows >= MostRows {
			return word, slot
		}
	}
}

// sized returns the table, which it grows to at least so many rows.
func (t *Table) sized(rows int) []Row {
	// Bound: another task has grown it each time around.
	for {
		old := t.rows.Load()
		if old != nil && len(*old) >= rows {
			return *old
		}
		table := make([]Row, rows)
		if old != nil {
			for i := range len(*old) * len(Row{}) {
				word := (*old)[i/len(Row{})][i%len(Row{})].Load()
				if _, slot := findIn(table, word>>Bits); word != 0 && slot != nil {
					slot.Store(word)
				}
			}
		}
		if t.rows.CompareAndSwap(old, &table) {
			return table
		}
	}
}
