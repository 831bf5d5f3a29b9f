package keycache

import (
	"fmt"
	"math"
	"testing"
	"unsafe"

	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/node/store/internal/codec"
	"github.com/chordkv/chord/ring"
)

// openGrowing returns a cache whose shards start with two buckets and a log of 2,000 bytes.
func openGrowing(t *testing.T, full Size) *Cache {
	c := &Cache{storedKeys: func() int64 { return math.MaxInt64 }, hasRoom: func() bool { return true }}
	must(0, c.open(full, Size{Index: shardCount * 1000, Records: shardCount * 2000}))
	t.Cleanup(func() { must(0, c.Close()) })
	if int64(len(c.memory)) > full.Index+full.Records {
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
		c, n := openGrowing(t, Size{Index: shardCount * 256_000, Records: 64 << 20}), 0
		c.complete = true
		c.storedKeys = func() int64 { return int64(min(n, test.kept)) }
		c.hasRoom = func() bool { return n >= test.roomFrom }
		lock := func(i int) Cursor {
			key := fmt.Append(nil, "{tag}", i)
			at, _ := c.Lock(ring.BySlot.Of(key), key)
			return at
		}
		for ; n < written; n++ {
			at := lock(n)
			at.Set(codec.Head{Version: kv.Version{Time: uint64(n + 1)}}, make([]byte, codec.HeaderBytes+100))
			at.Unlock()
			at = lock(n - test.kept)
			at.Remove()
			at.Unlock()
		}
		cached, used := 0, 0
		for i := written - test.kept; i < written; i++ {
			at := lock(i)
			v, known := at.Version()
			if at.Data() != nil {
				cached++
			}
			at.Unlock()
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
	if most := int(initialSize.Records/hugePage) + 1; len(touched) > most {
		t.Errorf("the logs start in %d huge pages, want at most %d", len(touched), most)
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
