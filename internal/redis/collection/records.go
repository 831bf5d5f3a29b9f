package collection

import "slices"

// This file treats a collection of type node.Stream as a sorted map. Each element is a record: a key and a value.

// Seek returns the index of the first record whose key is not less than key.
func (c *Collection) Seek(key []byte) int { return c.all.find(key) }

// Record returns the value of the record with that key.
func (c *Collection) Record(key []byte) (value []byte, ok bool) {
	if element := c.all.get(key); element != nil {
		return element[1], true
	}
	return nil, false
}

// Prefetch reads the pages of several records in parallel.
func (c *Collection) Prefetch(keys [][]byte) {
	if len(keys) > 1 {
		c.all.warm(keys)
	}
}

// SetRecord adds a record, or replaces the one with that key.
func (c *Collection) SetRecord(key, value []byte) {
	element := [][]byte{key, value}
	c.grow(element)
	c.all.put(element)
}

// AmendRecord is SetRecord for the bookkeeping of a removal. It does not affect [Collection.Shrinks].
func (c *Collection) AmendRecord(key, value []byte) { c.all.put([][]byte{key, value}) }

// ReplaceLast replaces the last record with the records in items. Their keys must be in order, and not less than the
// key that they replace.
func (c *Collection) ReplaceLast(items ...[]byte) {
	c.grow(items)
	c.all.edit(func(p *page) int { return len(p.below) - 1 }, func(leaf *page) bool {
		from := max(len(leaf.items)-c.all.width, 0)
		c.all.size += sizeOf(items) - sizeOf(leaf.items[from:])
		leaf.items = append(leaf.items[:from], items...)
		return true
	})
}

// DeleteRecord removes the record with that key, if there is one.
func (c *Collection) DeleteRecord(key []byte) { c.all.remove(key) }

// Records calls visit for the records with indexes in [from, to), until it returns false. It needs little memory,
// however many there are. Visit must not modify the collection.
func (c *Collection) Records(from, to int, visit func(key, value []byte) bool) {
	c.stream(&c.all, from, to, false, func(_ int, items [][]byte) bool {
		for record := range slices.Chunk(items, 2) {
			if !visit(record[0], record[1]) {
				return false
			}
		}
		return true
	})
}

// DeleteLinked removes the records with keys in [from, to), and for each of them the record whose key linked returns.
// It returns the number of records in the range. It needs little memory, but may write pages before
// [Collection.Value].
func (c *Collection) DeleteLinked(from, to []byte, linked func(key []byte) []byte) (deleted int) {
	evict, portion := c.evicter(), max(c.window()/max(c.sizes.Page, 1), 1)
	for {
		first := c.Seek(from)
		n := min(c.Seek(to)-first, portion)
		items := c.Slice(first, first+n)
		if n <= 0 || c.Err() != nil {
			return deleted
		}
		keys := make([][]byte, n)
		for i := range keys {
			keys[i] = linked(items[2*i])
		}
		c.all.cut(first, first+n)
		c.Prefetch(keys)
		for _, key := range keys {
			c.all.remove(key)
		}
		deleted += n
		evict()
	}
}
