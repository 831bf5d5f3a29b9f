package store_test

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/node/store"
)

// The block cache gets its eighth of CacheBytes less the half memtable that it passes to the version index, and the
// memory of the two memtables that are rarely needed. Direct reads leave 8 MiB of that.
func TestCacheIsAsLargeAsItSays(t *testing.T) {
	testtier.FullOnly(t)
	opts := store.Manual(smallOptions())
	opts.FS, opts.CacheBytes, opts.MemTableBytes = vfs.NewMem(), 32<<20, 4<<20
	p := openPebble(t, "store", opts)
	rng := rand.NewChaCha8([32]byte{})
	records := make([]kv.Record, 1000)
	for round := range 20 { // five memtables
		for i := range records {
			value := make([]byte, 1000)
			_, _ = rng.Read(value)
			records[i] = put(fmt.Sprint("key-", round, "-", i), string(value), 1)
		}
		apply(t, p, records...)
	}
	// A compaction that ended during the reads would evict the blocks of the tables that it replaces.
	if err := errors.Join(p.Flush(), p.Compact()); err != nil {
		t.Fatal(err)
	}
	for round := range 20 {
		for i := range records {
			get(t, p, fmt.Sprint("key-", round, "-", i))
		}
	}
	if got := p.Metrics().CacheBytes; got < 9<<20 || got > 11<<20 {
		t.Errorf("%d bytes of blocks in a cache of %d after 20 MB were read", got, opts.CacheBytes)
	}
	noError(t, p.RefreshDirectReads())
	if got := p.Metrics().CacheBytes; got < 7<<20 || got > 9<<20 {
		t.Errorf("%d bytes of blocks remain beside direct reads", got)
	}
}

// Reads and puts of a new key consult the Bloom filters, instead of reading a block of every table that could hold it.
func TestNewKeysReadNoBlocks(t *testing.T) {
	if store.Invariants {
		t.Skip("this build repeats each direct read with DB.Get, which ignores the filters of the last level")
	}
	opts := manualOptions()
	opts.FS, opts.CacheBytes = vfs.NewMem(), 32<<20
	p := openPebble(t, "store", opts)
	rng := rand.NewChaCha8([32]byte{})
	old := make([]kv.Record, 2000) // 2 MB, about 500 blocks
	for i := range old {
		value := make([]byte, 1000)
		_, _ = rng.Read(value)
		old[i] = put(fmt.Sprint("old-", i), string(value), 1)
	}
	apply(t, p, old...)
	if err := errors.Join(p.Flush(), p.Compact()); err != nil {
		t.Fatal(err)
	}
	p.ClearCache() // otherwise the version index knows every key
	before := p.Metrics().CacheMisses
	for i := range 500 {
		get(t, p, fmt.Sprint("absent-", i))
		_, err := p.Version(fmt.Append(nil, "unknown-", i))
		noError(t, err)
		apply(t, p, put(fmt.Sprint("new-", i), "v", 1))
	}
	if got := p.Metrics().CacheMisses - before; got > 100 {
		t.Errorf("1,500 new keys read %d blocks", got)
	}
}

// Direct reads leave Pebble little of its block cache. A purge that used Pebble's search would load the filters and indexes
// again for each tombstone, while writes wait for its locks.
func TestPurgeReadsDirectly(t *testing.T) {
	const keys = 200 // too few for a range deletion
	opts := manualOptions()
	opts.FS, opts.CacheBytes = vfs.NewMem(), 32<<20
	p := openPebble(t, "store", opts)
	for i := range keys {
		apply(t, p, tombstone(fmt.Sprint("key-", i), 1))
	}
	noError(t, p.Flush(), p.RefreshDirectReads())
	p.ClearCache()
	before := p.Metrics().DirectReads
	entries, err := p.Tombstones(math.MaxUint64, kv.Entry{}, keys)
	noError(t, err)
	dropped, err := p.Drop(append(entries, entries[keys-1]))
	if direct := p.Metrics().DirectReads - before; err != nil || dropped != keys || direct < 2*keys {
		t.Errorf("dropped %d of %d tombstones with %d direct reads (%v)", dropped, keys, direct, err)
	}
}
