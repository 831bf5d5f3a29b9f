// Package readahead lets the disk reads of a batch of keys overlap.
//
// A server handles the keys of a batch one after the other, so each uncached key would add the disk's latency. Reading
// ahead only fills the store's cache. It has no result, and the ordinary reads that follow report any error.
package readahead

import "github.com/chordkv/chord/node/kv"

const (
	// MinKeys is the size of the smallest batch that is worth reading ahead.
	MinKeys = 4
	// MaxKeys limits the keys of one call, which have to stay cached until they are used.
	MaxKeys = 1024
)

// Part says how much of a record the caller will need.
type Part uint8

// The parts of a record.
const (
	Records Part = iota
	Versions
)

// Store is a store that can read ahead.
type Store interface {
	// Wanted reports whether reads have recently waited for the disk. Call it once for each batch.
	Wanted() bool
	// Load reads the uncached keys concurrently, and waits for them. It may skip keys.
	Load(keys []kv.Cursor, part Part)
	// SizeBound estimates from above how many bytes a read of the key would load from the disk. It does no I/O, and
	// returns 0 if the cache can answer the read.
	SizeBound(key kv.Cursor) int
}
