package store

import (
	"bytes"
	"slices"

	"github.com/chordkv/chord/internal/contract/census"
	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// This file answers the queries of census.Store for both stores.

// spanReader visits the records in a span until visit returns false. A key is valid only during the call of visit.
type spanReader func(in span, visit func(at ring.ID, key []byte, h head) bool) error

// selected returns the counters of a class, or nil if the class is not in the set or has never had a record.
func (t *censusTable) selected(set census.Set, class int) *classCounts {
	if set&(1<<class) == 0 {
		return nil
	}
	return t.classes[class].Load()
}

// skip implements census.Store.Skip.
func (t *censusTable) skip(arc ring.Arc, set census.Set) (ring.Arc, bool) {
	for _, in := range spans(arc) {
		first, last := cellOf(prefixOf(in.first)), cellOf(prefixOf(in.last))
		found := last + 1
		for class := range t.classes {
			counts := t.selected(set, class)
			for cell := first; counts != nil && cell < found; cell++ {
				if counts[cell][allRecords].Load() != 0 {
					found = cell
				}
			}
		}
		if found <= last {
			return ring.Arc{After: in.clippedTo(cellSpan(found)).first.Prev(), Through: arc.Through}, true
		}
	}
	return ring.Arc{}, false
}

// clippedTo returns the part of s within another span. If there is none, the result ends before it begins.
func (s span) clippedTo(other span) span {
	if s.first.Less(other.first) {
		s.first = other.first
	}
	if other.last.Less(s.last) {
		s.last = other.last
	}
	return s
}

// findJournals implements census.Store.Journals.
func (t *censusTable) findJournals(arc ring.Arc, read spanReader) (found []kv.Cursor, err error) {
	var prefixes []uint64
	parts := spans(arc)
	t.mu.Lock()
	for prefix := range t.journals {
		hasTag := func(in span) bool {
			return prefixOf(in.first)&^tagRest <= prefix && prefix <= prefixOf(in.last)|tagRest
		}
		if slices.ContainsFunc(parts, hasTag) {
			prefixes = append(prefixes, prefix)
		}
	}
	t.mu.Unlock()
	slices.Sort(prefixes)
	for _, prefix := range prefixes {
		err := read(span{firstWith(prefix), firstWith(prefix + 1).Prev()}, func(at ring.ID, key []byte, h head) bool {
			if !h.tombstone && kv.IsJournal(key) {
				found = append(found, kv.Cursor{Place: at, Key: bytes.Clone(key)})
			}
			return true
		})
		if err != nil {
			return nil, err
		}
	}
	return found, nil
}

// keyCount is one call of census.Store.Count. It takes whole cells from the table, reads records where a key range
// covers only part of a cell, and subtracts the expired values. All three steps must see the same state of a cell.
type keyCount struct {
	spans     []span // in ring order
	databases census.Set
	sizes     census.Sizes
	partial   []partialCell // not in sizes yet
	expired   int           // values that subtractExpired has examined
}

// partialCell is a cell that lies only partly in a counted span.
type partialCell struct {
	whole, part span
	sizes       census.Sizes // of the whole cell
}

func newKeyCount(arcs []ring.Arc, databases census.Set) *keyCount {
	c := &keyCount{databases: databases}
	for _, arc := range arcs {
		c.spans = append(c.spans, spans(arc)...)
	}
	slices.SortFunc(c.spans, func(a, b span) int { return a.first.Compare(b.first) })
	// A boundary between adjacent spans would needlessly divide a cell.
	merged := c.spans[:0]
	for _, in := range c.spans {
		if n := len(merged); n > 0 && merged[n-1].last.Next() == in.first {
			merged[n-1].last = in.last
		} else {
			merged = append(merged, in)
		}
	}
	c.spans = merged
	return c
}

// addCells adds the cells within some bounds, which must not divide a cell. It reports whether any span is within them.
func (c *keyCount) addCells(t *censusTable, bounds span) (overlaps bool) {
	for _, in := range c.spans {
		in = in.clippedTo(bounds)
		if in.last.Less(in.first) {
			continue
		}
		overlaps = true
		first, last := cellOf(prefixOf(in.first)), cellOf(prefixOf(in.last))
		t.sum(c.databases, first+1, last-1, &c.sizes)
		for _, cell := range slices.Compact([]int{first, last}) {
			edge := partialCell{whole: cellSpan(cell)}
			edge.part = in.clippedTo(edge.whole)
			t.sum(c.databases, cell, cell, &edge.sizes)
			if edge.part == edge.whole {
				c.sizes.Add(&edge.sizes, 1)
			} else if edge.sizes != (census.Sizes{}) {
				c.partial = append(c.partial, edge)
			}
		}
	}
	return overlaps
}

// sum adds the cells from first through last to sizes.
func (t *censusTable) sum(databases census.Set, first, last int, sizes *census.Sizes) {
	for db := range sizes {
		counts := t.selected(databases, db)
		for cell := first; counts != nil && cell <= last; cell++ {
			sizes[db].Keys += int64(counts[cell][allValues].Load())
			sizes[db].Expiring += int64(counts[cell][expiringValues].Load())
		}
	}
}

// addPartial adds the partial cells that addCells has found.
func (c *keyCount) addPartial(read spanReader) error {
	for i := range c.partial {
		if err := c.addPart(&c.partial[i], read); err != nil {
			return err
		}
	}
	c.partial = c.partial[:0]
	return nil
}

// addPart reads either the wanted part of a cell, or the rest of the cell, which it subtracts from the whole. One side
// may contain a hash tag with millions of keys, so addPart tries both in turn, with a growing limit on the records.
func (c *keyCount) addPart(cell *partialCell, read spanReader) error {
	var rest []span
	if cell.part.first != cell.whole.first {
		rest = append(rest, span{cell.whole.first, cell.part.first.Prev()})
	}
	if cell.part.last != cell.whole.last {
		rest = append(rest, span{cell.part.last.Next(), cell.whole.last})
	}
	width := func(s span) uint64 { return prefixOf(s.last) - prefixOf(s.first) }
	subtract := width(cell.part) > width(cell.whole)/2
	for limit := 1 << 10; limit <= 1<<18; limit, subtract = 2*limit, !subtract {
		side := []span{cell.part}
		if subtract {
			side = rest
		}
		sizes, complete, err := c.readSpans(side, limit, read)
		switch {
		case err != nil:
			return err
		case complete && subtract:
			c.sizes.Add(&cell.sizes, 1)
			c.sizes.Add(&sizes, -1)
			return nil
		case complete:
			c.sizes.Add(&sizes, 1)
			return nil
		}
	}
	return census.ErrUncounted
}

// readSpans counts the keys in some spans, unless those have more than limit records.
func (c *keyCount) readSpans(side []span, limit int, read spanReader) (sizes census.Sizes, complete bool, err error) {
	for _, in := range side {
		err := read(in, func(_ ring.ID, key []byte, h head) bool {
			if !h.tombstone && c.databases.HasKey(key) {
				size := &sizes[keyspace.DatabaseOf(key)]
				size.Keys++
				if h.expiring() {
					size.Expiring++
				}
			}
			limit--
			return limit >= 0
		})
		if err != nil || limit < 0 {
			return sizes, false, err
		}
	}
	return sizes, true, nil
}

// mayIncludeExpired reports whether any of the counted keys has a TTL.
func (c *keyCount) mayIncludeExpired() bool {
	return slices.ContainsFunc(c.sizes[:], func(s census.Size) bool { return s.Expiring > 0 })
}

// subtractExpired subtracts an expired value if it was counted.
func (c *keyCount) subtractExpired(at ring.ID, key []byte) {
	c.expired++
	i, _ := slices.BinarySearchFunc(c.spans, at, func(in span, at ring.ID) int { return in.last.Compare(at) })
	if i == len(c.spans) || at.Less(c.spans[i].first) || !c.databases.HasKey(key) {
		return
	}
	// A record that became corrupt has left its entry in the expiry index, which must not make a size negative.
	if size := &c.sizes[keyspace.DatabaseOf(key)]; size.Expiring > 0 {
		size.Keys--
		size.Expiring--
	}
}

// withinLimit reports whether the count may examine another expired value.
func (c *keyCount) withinLimit() bool { return c.expired < census.MaxExpired }
