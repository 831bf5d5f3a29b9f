package store

import (
	"fmt"
	"math"
	"testing"
	"unsafe"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// openGrowing returns a cache whose shards start with two buckets and a log of 2,000 bytes.
func openGrowing(t *testing.T, full cacheSize) *cache {
	c := &cache{storedKeys: func() int64 { return math.MaxInt64 }, hasRoom: func() bool { return true }}
	must(0, c.open(full, cacheSize{cacheShards * 1000, cacheShards * 2000}))
	t.Cleanup(func() { must(0, c.close()) })
	if int64(len(c.memory)) > full.index+full.records {
		t.Errorf("a cache of %+v has %d bytes", full, len(c.memory))
	}
	return c
}

// Each case writes 30,000 keys of one hash tag, and keeps the latest of them. Growth must never make a key seem absent.
func TestCacheGrowsWithItsData(t *testing.T) {
	const written = 30_000
	tests := []struct {
		name                string
		kept, roomFrom      int
		minCached, maxBytes int
	}{
		{"all keys stay", written, 0, written * 98 / 100, 7 << 20},
		{"few keys stay", 100, 0, 100, 400 << 10},
		{"the machine is short of memory", written, written, 1000, 400 << 10},
		{"the shortage ends", written, written / 2, written * 45 / 100, 5 << 20},
	}
	for _, test := range testtier.Pick(tests[3:], tests) {
		c, n := openGrowing(t, cacheSize{cacheShards * 256_000, 64 << 20}), 0
		c.complete = true
		c.storedKeys = func() int64 { return int64(min(n, test.kept)) }
		c.hasRoom = func() bool { return n >= test.roomFrom }
		lock := func(i int) cacheCursor {
			key := fmt.Append(nil, "{tag}", i)
			at, _ := c.lock(ring.BySlot.Of(key), key)
			return at
		}
		for ; n < written; n++ {
			at := lock(n)
			at.set(head{version: kv.Version{Time: uint64(n + 1)}}, make([]byte, headerBytes+100))
			at.unlock()
			at = lock(n - test.kept)
			at.remove()
			at.unlock()
		}
		cached, used := 0, 0
		for i := written - test.kept; i < written; i++ {
			at := lock(i)
			v, known := at.version()
			if at.data() != nil {
				cached++
			}
			at.unlock()
			if known && v.Time != uint64(i+1) {
				t.Fatalf("%s: key %d has version %v", test.name, i, v)
			}
		}
		for i := range c.shards {
			used += int(c.shards[i].size.Load())*bucketBytes + len(c.shards[i].records)
		}
		if cached < test.minCached || used > test.maxBytes {
			t.Errorf("%+v: got %d records in %d bytes", test, cached, used)
		}
		if grown := test.minCached > 1000; grown != (c.firstLogs == nil) {
			t.Errorf("%s: the first logs have %d bytes", test.name, len(c.firstLogs))
		}
	}
}

// If the kernel always uses huge pages, the first record of a shard makes a whole one resident.
func TestLargeCacheStartsInFewHugePages(t *testing.T) {
	const hugePage = 2 << 20
	c, touched := openCache(t, 1<<20, 256<<20), make(map[uintptr]bool)
	for i := range c.shards {
		touched[uintptr(unsafe.Pointer(&c.shards[i].records[0]))/hugePage] = true
	}
	if most := int(initialCache.records/hugePage) + 1; len(touched) > most {
		t.Errorf("the logs start in %d huge pages, want at most %d", len(touched), most)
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
	p.cache.hasRoom = func() bool { return true }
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

func TestShortOfMemory(t *testing.T) {
	for meminfo, want := range map[string]bool{
		"MemTotal:  1000 kB\nMemFree:  1 kB\nMemAvailable:  250 kB\n": false,
		"MemTotal:  1000 kB\nMemFree:  1 kB\nMemAvailable:  249 kB\n": true,
		"MemTotal:  1000 kB\n": false,
		"":                     false,
	} {
		if got := shortOfMemory([]byte(meminfo)); got != want {
			t.Errorf("%q: got %v, want %v", meminfo, got, want)
		}
	}
}
