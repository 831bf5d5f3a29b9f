package reconcile

import (
	"bytes"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// pager reads a list of entries page by page.
type pager struct {
	page    func(from kv.Cursor, limit int) ([]kv.Entry, error)
	limit   int
	entries []kv.Entry
	from    kv.Cursor
	last    bool // there is no page after entries
	err     error
}

// fill reads the next page if the current one is used up. If that fails, it sets err and returns false.
func (g *pager) fill() bool {
	if len(g.entries) > 0 || g.last {
		return true
	}
	g.entries, g.err = g.page(g.from, g.limit)
	if g.err != nil {
		return false
	}
	g.last = len(g.entries) < g.limit
	if n := len(g.entries); n > 0 {
		g.from = g.entries[n-1].Cursor()
	}
	return true
}

// done reports whether the list has no entries left.
func (g *pager) done() bool { return len(g.entries) == 0 && g.last }

// pop removes and returns the next entry. The caller must have called fill, and checked that the list is not done.
func (g *pager) pop() kv.Entry {
	e := g.entries[0]
	g.entries = g.entries[1:]
	return e
}

// inRingOrder compares the next entries of two lists, first by their position in the key range and then by key. A list
// without entries sorts last.
func inRingOrder(arc ring.Arc, a, b *pager) int {
	switch {
	case a.done():
		return +1
	case b.done():
		return -1
	}
	x, y := &a.entries[0], &b.entries[0]
	if bytes.Equal(x.Key, y.Key) {
		return 0
	}
	// Measure positions clockwise from the start of the range. The position arc.After, which only the full ring
	// contains, sorts last.
	start := arc.After.Next()
	if c := ring.Distance(start, x.Place).Compare(ring.Distance(start, y.Place)); c != 0 {
		return c
	}
	return bytes.Compare(x.Key, y.Key)
}
