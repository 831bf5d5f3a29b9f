package peertable

import "sync/atomic"

// Table is a cache that holds one 64-bit word per peer. The word consists of a non-zero 24-bit hash of the peer's
// address, followed by 40 bits of data. A zero word is an empty slot.
//
// The cache is set-associative: the hash selects a row of slots, and the peer can use any slot in that row. The cache
// is also lossy: peers with equal hashes share a word, and if a row is full, the caller may evict an existing peer to
// make room. This design keeps tables small enough for a million simulated servers, and lets reads proceed without a
// lock.
type Table struct {
	rows atomic.Pointer[[]Row] // its length is a power of two
}

// Row is the set of slots in which a given peer can be stored. A Row fills one cache line. When a row is full, the
// table grows, up to [MostRows] rows.
type Row [8]atomic.Uint64

// MostRows is the maximum number of rows in a Table. A table of that size takes 32 KB and has 4,096 slots. That is one
// slot for each peer in a routing table of the default size.
const MostRows = 512

// Bits is the number of bits of data that a Table stores for each peer.
const Bits = 40

// Hash returns a non-zero 24-bit hash of addr. It is FNV-1a with a final mixing step, because FNV-1a's high bits barely
// change between addresses that differ only in the last character.
func Hash(addr string) uint64 {
	h := uint64(14695981039346656037)
	for i := range len(addr) {
		h = (h ^ uint64(addr[i])) * 1099511628211
	}
	h = (h ^ h>>32) * 0xbf58476d1ce4e5b9
	return max(h>>Bits, 1)
}

// Rows returns all rows, or nil if the table has never held a peer.
func (t *Table) Rows() []Row {
	if rows := t.rows.Load(); rows != nil {
		return *rows
	}
	return nil
}

// Find returns the 64-bit entry of the peer with the given hash, or zero if the peer is not in the table. The entry
// holds the 24-bit hash, followed by 40 bits of data.
func (t *Table) Find(hash uint64) uint64 {
	table := t.rows.Load()
	if table == nil {
		return 0
	}
	word, _ := findIn(*table, hash)
	return word
}

// findIn returns a peer's word and slot. If the peer is not in the table, it returns zero and a free slot of the peer's
// row. The slot is nil if the row is full.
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

// rowOf returns the row in which the peer with the given hash belongs.
func rowOf(table []Row, hash uint64) *Row { return &table[hash>>1&uint64(len(table)-1)] }

// Taken chooses a peer to evict. It returns an occupied slot, which a new peer with the given hash may overwrite. Call
// it when [Table.Place] finds no free slot for the new peer.
func (t *Table) Taken(hash uint64) *atomic.Uint64 {
	return &rowOf(*t.rows.Load(), hash)[hash>>21&7]
}

// Place finds or allocates the slot for the peer with the given hash. For a known peer, it returns the peer's word and
// slot. For a new peer, it returns zero and a free slot, and grows the table if necessary. The slot is nil if the row
// is full and the table cannot grow.
func (t *Table) Place(hash uint64) (uint64, *atomic.Uint64) {
	// Bound: each iteration doubles the table, up to MostRows.
	for rows := 1; ; rows *= 2 {
		table := t.sized(rows)
		rows = len(table)
		if word, slot := findIn(table, hash); slot != nil || rows >= MostRows {
			return word, slot
		}
	}
}

// sized returns the table, after growing it to the given number of rows if it is smaller.
func (t *Table) sized(rows int) []Row {
	// Bound: the loop repeats only if another task has grown the table in the meantime.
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
