package rdbexport

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/internal/redis/dump"
	"github.com/chordkv/chord/node"
)

// Limits on the portions in which a large collection is read.
const (
	firstPortion = 16 // elements
	maxPortion   = 8192
	portionBytes = 2 << 20 // portions grow until they reach this size
	maxFailures  = 100     // of consecutive portions
)

func (v *value) encodeCollection() error {
	c, ok := v.open()
	if !ok || c.Len() == 0 {
		return dump.ErrForeign
	}
	switch v.head.Form {
	case node.List:
		return v.encodeList(c)
	case node.Stream:
		return v.encodeStream()
	case node.Set, node.Hash, node.SortedSet:
		if !c.Large() && !distinct(c) {
			return dump.ErrForeign
		}
		return v.encodeNamed()
	}
	return dump.ErrForeign
}

// open returns the collection at v.head, with none of its pages in memory.
func (v *value) open() (*collection.Collection, bool) {
	return collection.Open(v.head.Form, v.key, v.head.Value, v.pages, v.sizes)
}

// distinct reports whether the names in a small collection are unique. A Go program can store a name twice, and Redis
// would then refuse the whole snapshot.
func distinct(c *collection.Collection) bool {
	items, names := c.All(), make(map[string]bool, c.Len())
	for element := range slices.Chunk(items, len(items)/c.Len()) {
		names[string(element[0])] = true
	}
	return len(names) == c.Len()
}

// encodeList reads one version of a list, because a position in one version says nothing about the next.
func (v *value) encodeList(c *collection.Collection) error {
	c.Each(c.Len(), false, func(_ int, item []byte) bool {
		v.enc.Item(item)
		return v.enc.Err() == nil
	})
	if c.Err() == nil {
		return v.enc.Err()
	}
	return cmp.Or(v.advance(c.Err()), errRestart)
}

// encodeNamed reads a hash, set or sorted set in the order of HSCAN, which returns no name twice.
func (v *value) encodeNamed() error {
	var cursor uint64
	var invalid error
	err := v.inPortions(func(c *collection.Collection, count int) (size int, done bool) {
		items, next := c.Scan(cursor, count)
		if c.Err() != nil {
			return 0, false
		}
		cursor, invalid = next, dump.WriteElements(&v.enc, v.head.Form, items)
		return totalLen(items), next == 0 || invalid != nil
	})
	return cmp.Or(err, invalid)
}

func totalLen(items [][]byte) (n int) {
	for _, item := range items {
		n += len(item)
	}
	return n
}

// inPortions calls read until it is done. Each call should encode about count more elements and return their size, or
// do nothing if the collection fails. If pages have been replaced, the next call gets the collection's newest version.
func (v *value) inPortions(read func(c *collection.Collection, count int) (size int, done bool)) error {
	id, _ := collection.OfValue(v.head.Value)
	count, started := firstPortion, false
	// Bound: every other round advances through the collection.
	for failures := 0; failures < maxFailures; {
		c, ok := v.open()
		if !ok {
			return dump.ErrForeign
		}
		size, done := read(c, count)
		if c.Err() == nil {
			if done || v.enc.Err() != nil {
				return v.enc.Err()
			}
			count, started, failures = min(max(count*portionBytes/max(size, 1), 1), 2*count, maxPortion), true, 0
			continue
		}
		count, failures = max(count/2, 1), failures+1
		if errors.Is(c.Err(), collection.ErrTooMuch) {
			continue
		}
		if err := v.advance(c.Err()); err != nil {
			return err
		}
		if now, large := collection.OfValue(v.head.Value); !v.head.Found || v.head.Form == node.Plain || !large || now != id {
			return errRestart
		}
		v.mixed = v.mixed || started
	}
	return errKeepsChanging
}

// advance moves to the newest version after reading a page has failed. It returns an error unless the cause of the
// failure was a concurrent write.
func (v *value) advance(failure error) error {
	if err := v.losses.Check(failure); !errors.Is(err, collection.ErrStale) {
		return err
	}
	old := v.head.Version
	if err := v.refresh(); err != nil {
		return err
	}
	if v.head.Found && v.head.Version == old {
		return fmt.Errorf("%w: a page of the collection is missing", node.ErrCorrupt)
	}
	return nil
}
