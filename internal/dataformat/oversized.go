package dataformat

import (
	"fmt"
	"slices"
	"strings"

	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/node/kv"
)

const (
	maxNamed = 5
	// maxTombstoneBytes is the total size of the long keys of tombstones that a store may keep in format 8. An old server
	// stores a key of any length, and its messages have that much room beside a full listing of its own longest keys.
	maxTombstoneBytes = 1 << 20
)

// Oversized collects the records of one store that prevent a return to format 8.
type Oversized struct {
	Limits Sizes // of format 8

	records        int
	names          []string
	tombstoneBytes int
}

// Exceeds reports whether a record with that key, and a value of that size, is too large for format 8. Journals have
// limits of their own, which are the same in both formats.
func (o *Oversized) Exceeds(key []byte, value int) bool {
	return (len(key) > o.Limits.Key || value > o.Limits.Value) && !kv.IsJournal(key)
}

// Add counts a record that is too large. key is the one that the user must delete.
func (o *Oversized) Add(key []byte, tombstone bool) {
	if tombstone {
		o.tombstoneBytes += len(key)
		return
	}
	o.records++
	if name := describe(key); len(o.names) < maxNamed && !slices.Contains(o.names, name) {
		o.names = append(o.names, name)
	}
}

func describe(key []byte) string {
	const maxShown = 100
	if keyspace.KindOf(key) == keyspace.Page { // only a running ring can tell the collection's key
		return "an element of a collection"
	}
	db := max(keyspace.DatabaseOf(key), 0)
	key = key[len(keyspace.DatabasePrefix(db)):]
	name := fmt.Sprintf("%q", key[:min(len(key), maxShown)])
	if len(key) > maxShown {
		name += "..."
	}
	if db > 0 {
		name += fmt.Sprint(" in database ", db)
	}
	return name
}

// Refusal describes the records that the user must delete, as the end of a sentence about their server. It is empty if
// there are none.
func (o *Oversized) Refusal() string {
	if o.records == 0 {
		return ""
	}
	return fmt.Sprintf("holds keys above %d bytes or values above %d bytes (%d, including %s)",
		o.Limits.Key, o.Limits.Value, o.records, strings.Join(o.names, ", "))
}

// NeedsPurge reports whether the return must wait until tombstones have been purged.
func (o *Oversized) NeedsPurge() bool { return o.tombstoneBytes > maxTombstoneBytes }
