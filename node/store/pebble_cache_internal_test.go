package store

import (
	"fmt"
	"reflect"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/node/store/internal/codec"
	"github.com/chordkv/chord/node/store/internal/keycache"
	"github.com/chordkv/chord/ring"
)

// cacheMemory returns the memory that backs a cache, which only tests need to see.
func cacheMemory(c *keycache.Cache) []byte {
	return reflect.ValueOf(c).Elem().FieldByName("memory").Bytes()
}

// The test uses a sixteenth of the default size, and of the numbers of keys in docs/internals/memory.md.
func TestCacheCapacity(t *testing.T) {
	opts := PebbleOptions{CacheBytes: DefaultPebbleOptions().CacheBytes / 16}
	versions, records, blocks := opts.cacheShares()
	c := new(keycache.Cache)
	must(0, c.Open(keycache.Size{Index: versions, Records: records}, nil, nil))
	defer c.Close()
	if used := int64(len(cacheMemory(c))) + blocks; used > opts.CacheBytes {
		t.Errorf("the caches use %d bytes of %d", used, opts.CacheBytes)
	}
	const keys = 1_000_000 / 16
	each := func(f func(at *keycache.Cursor)) {
		for i := range keys {
			key := fmt.Append(nil, i)
			at, _ := c.Lock(ring.BySlot.Of(key), key)
			f(&at)
			at.Unlock()
		}
	}
	body := make([]byte, codec.HeaderBytes+100)
	each(func(at *keycache.Cursor) { at.Set(codec.Head{Version: kv.Version{Time: 1}}, body) })
	var withVersion, withRecord int
	each(func(at *keycache.Cursor) {
		if _, ok := at.Version(); ok {
			withVersion++
		}
		if at.Data() != nil {
			withRecord++
		}
	})
	if withVersion < 700_000/16 || withRecord < 280_000/16 {
		t.Errorf("of %d keys, %d have a version and %d have a record", keys, withVersion, withRecord)
	}
}

func TestSmallStoreLoadsItsVersions(t *testing.T) {
	for _, test := range []struct {
		records, valueBytes int
		complete            bool
	}{{0, 0, true}, {100, 10, true}, {100, 20_000, false}, {8000, 10, false}} {
		opts := Manual(DefaultPebbleOptions())
		opts.FS, opts.BallastBytes, opts.CacheBytes = vfs.NewMem(), 0, 1<<20
		p := must(OpenPebble("store", opts))
		records := make([]kv.Record, test.records)
		for i := range records {
			c := cursorOf(fmt.Sprint(i))
			records[i] = kv.Record{Place: c.Place, Key: c.Key, Version: kv.Version{Time: 2}, Value: make([]byte, test.valueBytes)}
		}
		must(p.Apply(records))
		must(0, p.Close())
		p = must(OpenPebble("store", opts))
		if got := p.Prefetch([]kv.Cursor{cursorOf("absent")}); got != test.complete {
			t.Errorf("%+v: the cache knows of an absent key: %v", test, got)
		}
		for _, r := range records {
			if got := must(p.VersionAt(r.Place, r.Key)); got != r.Version {
				t.Fatalf("%+v: key %s has version %v, want %v", test, r.Key, got, r.Version)
			}
		}
		must(0, p.Close())
	}
}

// The keys exceed the initial sizes of both the version index and the record log.
func TestLargeCacheHoldsTheStore(t *testing.T) {
	testtier.FullOnly(t)
	const keys = 700_000
	opts := Manual(DefaultPebbleOptions())
	opts.FS, opts.BallastBytes, opts.Sync, opts.CacheBytes = vfs.NewMem(), 0, SyncNever, 416<<20
	p := must(OpenPebble("store", opts))
	defer p.Close()
	must(0, p.cache.Close())
	p.cache = keycache.Cache{}
	must(0, p.openCache(func() bool { return true }))
	batch, value := make([]kv.Record, 1000), make([]byte, 100)
	for i := range keys {
		c := cursorOf(fmt.Sprint(i))
		batch[i%len(batch)] = kv.Record{Place: c.Place, Key: c.Key, Version: kv.Version{Time: uint64(i + 1)}, Value: value}
		if (i+1)%len(batch) == 0 {
			must(p.Apply(batch))
		}
	}
	missed := 0
	for i := range keys {
		c := cursorOf(fmt.Sprint(i))
		r, _, ok := p.cachedRecord(c.Place, c.Key)
		if !ok {
			missed++
		} else if r.Version.Time != uint64(i+1) {
			t.Fatalf("key %d has version %v", i, r.Version)
		}
	}
	if missed > keys/200 {
		t.Errorf("%d of %d keys are not cached", missed, keys)
	}
}
