package store

import (
	"unsafe"

	"github.com/chordkv/chord/internal/base/prefetch"
	"github.com/chordkv/chord/node/kv"
)

// A lookup reads a shard, a slot and an item, and in a large store each misses the CPU cache. A batch therefore
// prefetches in three passes: the shards of all its keys, their slots, and the items to which those slots point.

// Prefetch loads the records of some keys into the CPU cache, which speeds up reading or writing them soon afterward.
// It returns true, because a Memory never waits for a disk.
func (m *Memory) Prefetch(keys []kv.Cursor) (cached bool) {
	m.prefetch(len(keys), func(i int) place { return place{keys[i].Place, keys[i].Key} })
	return true
}

func (m *Memory) prefetchRecords(records []kv.Record) {
	m.prefetch(len(records), func(i int) place { return place{records[i].Place, records[i].Key} })
}

// maxPrefetch limits the keys that are prefetched at once, so that the first are still cached when they are needed.
const maxPrefetch = 1024

func (m *Memory) prefetch(n int, keyAt func(i int) place) {
	if n < 2 || m.records.Load() < growAt { // there is nothing to overlap, or the whole store fits in the cache
		return
	}
	table := *m.table.Load()
	for i := range min(n, manyShards) {
		s := shardOf(table, keyAt(i).id)
		prefetch.Line(unsafe.Pointer(&s.mu))
		prefetch.Line(unsafe.Pointer(&s.tree.n))
	}
	for _, items := range [...]bool{false, true} {
		for i := range min(n, maxPrefetch) {
			at := keyAt(i)
			s := m.rlock(at.id)
			s.tree.prefetch(&at, items)
			s.mu.RUnlock()
		}
	}
}

// prefetch starts loading the first slot of a key's search, or else the first item that the search would read.
func (p *pages) prefetch(at *place, item bool) {
	if p.n == 0 {
		return
	}
	pg := &p.list[p.pageOf(at)]
	i := pg.home(at.id[:])
	if !item {
		prefetch.Line(unsafe.Pointer(&pg.slots[i]))
		return
	}
	for prefix := prefixOf(at.id); pg.slots[i] != (leaf{}); i = pg.next(i) {
		if l := pg.slots[i]; l.prefix == prefix && l.item != nil {
			prefetch.Line(unsafe.Pointer(l.item))
			// The address is computed from the item's fixed part, because reading its lengths would wait for memory.
			prefetch.Line(unsafe.Add(unsafe.Pointer(l.item), unsafe.Sizeof(*l.item)+headerBytes-1))
			return
		}
	}
}
