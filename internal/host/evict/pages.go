package evict

import (
	"context"
	"sync"

	"github.com/chordkv/chord/internal/redis/collection"
)

// When a large collection expires, no client is there to delete its pages. They count toward the bound until a sweep
// deletes them, and the server's periodic sweep can be minutes away. The index therefore notes collections that have
// lost their head, and the evictor sweeps those before it evicts a live key.

// ownedPages describes the pages of one collection that the server owns.
type ownedPages struct {
	bytes int64
	sizes map[string]int64 // by key
}

// countPage adds bytes, which may be negative, to the size of an owned page.
func (x *index) countPage(id collection.ID, key []byte, bytes int64) {
	x.pagesMu.Lock()
	defer x.pagesMu.Unlock()
	p := x.pages[id]
	if p == nil {
		p = &ownedPages{sizes: make(map[string]int64)}
		x.pages[id] = p
	}
	if p.sizes[string(key)] += bytes; p.sizes[string(key)] == 0 {
		delete(p.sizes, string(key))
	}
	if p.bytes += bytes; p.bytes == 0 {
		delete(x.pages, id)
		x.unmarkHeadless(id)
	}
}

// pagesOf returns the size of a collection's owned pages.
func (x *index) pagesOf(id collection.ID) int64 {
	x.pagesMu.Lock()
	defer x.pagesMu.Unlock()
	if p := x.pages[id]; p != nil {
		return p.bytes
	}
	return 0
}

// markHeadless notes that a key no longer holds a collection's head. That is only a hint, because the collection may
// have been renamed.
func (x *index) markHeadless(id collection.ID) {
	x.pagesMu.Lock()
	defer x.pagesMu.Unlock()
	if x.pages[id] != nil && !x.headless[id] {
		x.headless[id] = true
		x.candidates.Add(1)
	}
}

// unmarkHeadless requires pagesMu.
func (x *index) unmarkHeadless(id collection.ID) {
	if x.headless[id] {
		delete(x.headless, id)
		x.candidates.Add(-1)
	}
}

// takeHeadless returns the pages of up to n marked collections, and removes their marks.
func (x *index) takeHeadless(n int) collection.PageSets {
	x.pagesMu.Lock()
	defer x.pagesMu.Unlock()
	sets := make(collection.PageSets)
	for id := range x.headless {
		if len(sets) >= n {
			break
		}
		for key := range x.pages[id].sizes {
			sets.Add([]byte(key))
		}
		x.unmarkHeadless(id)
	}
	return sets
}

// sweepHeadless sweeps some of the collections that have lost their head. It reports false if there are none.
func (c *Cache) sweepHeadless(ctx context.Context, d *database) bool {
	sets := d.takeHeadless(maxFreeing)
	if len(sets) == 0 {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, freeTimeout)
	defer cancel()
	var sweeping sync.WaitGroup
	for _, set := range sets {
		sweeping.Go(func() { c.server.Sweep(ctx, set) })
	}
	sweeping.Wait()
	return true
}
