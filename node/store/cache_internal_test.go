package store

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

func openCache(t *testing.T, indexBytes, recordBytes int64) *cache {
	t.Helper()
	c := new(cache)
	if err := c.open(cacheSize{indexBytes, recordBytes}, initialCache); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := c.close(); err != nil {
			t.Error(err)
		}
	})
	return c
}

// All keys share one small shard, so slots are reused and the log wraps around many times.
func TestCacheReturnsTheLatestOrNothing(t *testing.T) {
	t.Run("fixed", func(t *testing.T) { checkLatestOrNothing(t, openCache(t, cacheShards*1000, cacheShards*2000), 50) })
	t.Run("moving", func(t *testing.T) {
		c := openGrowing(t, cacheSize{cacheShards * 1000, cacheShards * 6000})
		checkLatestOrNothing(t, c, 50)
		if got := c.movedLogs.Load(); got != 1 {
			t.Errorf("%d logs have moved, want 1", got)
		}
	})
	t.Run("growing", func(t *testing.T) {
		c, calls := openGrowing(t, cacheSize{cacheShards * 8000, cacheShards * 4000}), 0
		c.hasRoom = func() bool { calls++; return calls%testtier.Pick(300, 1000) == 0 } // spreads the growth over the test
		checkLatestOrNothing(t, c, 100)
		if got := c.shards[0].size.Load(); got != 16 {
			t.Errorf("the index has grown to %d buckets, want 16", got)
		}
	})
}

func checkLatestOrNothing(t *testing.T, c *cache, keys int) {
	rng := rand.New(rand.NewPCG(1, 2))
	type cached struct {
		head head
		body []byte
	}
	model := map[string]cached{}
	var heads, bodies, misses int
	steps := testtier.Pick(30_000, 100_000)
	for step := range steps {
		key := fmt.Append(nil, rng.IntN(keys))
		id := ring.Hash(key)
		id[len(id)-1] = 0
		at, _ := c.lock(id, key)
		want, known := model[string(key)]
		version, found := at.version()
		h, complete := at.head()
		switch body := at.appendBody(nil); {
		case found && (!known || version != want.head.version), complete && h != want.head, body != nil && !bytes.Equal(body, want.body):
			at.unlock()
			t.Fatalf("step %d: got version %v, head %+v and body %x, want %+v", step, version, h, body, want)
		case body != nil:
			bodies++
		case complete:
			heads++
		default:
			misses++
		}
		switch n := rng.IntN(1000); {
		case n == 0:
			c.clear()
			clear(model)
		case n < 50:
			at.remove()
			delete(model, string(key))
		default:
			r := kv.Record{
				Version: kv.Version{Time: uint64(step + 1), Origin: rng.Uint64()}, Tombstone: n%5 == 0, Expires: int64(n % 3),
				Value: bytes.Repeat([]byte{byte(step)}, rng.IntN(250)), Flags: uint64(n % 2),
			}
			var body []byte
			if n%7 > 0 {
				body = make([]byte, encodedBytes(&r)-checksumBytes)
				encodeBody(body, &r)
			}
			at.set(headOf(&r), body)
			if h, ok := at.head(); !ok || h != headOf(&r) {
				at.unlock()
				t.Fatalf("step %d: got the head %+v, %v right after caching %+v", step, h, ok, headOf(&r))
			}
			model[string(key)] = cached{headOf(&r), body}
		}
		at.unlock()
	}
	s := &c.shards[0]
	for slot := range int(s.size.Load()) * bucketSlots {
		s.unlink(&s.bucket(slot / bucketSlots).states[slot%bucketSlots])
	}
	if s.live != 0 {
		t.Errorf("an empty log has %d live bytes", s.live)
	}
	if min(heads, bodies, misses) < steps/20 {
		t.Errorf("found %d records and %d heads, and missed %d times", bodies, heads, misses)
	}
}

// The test uses a sixteenth of the default size, and of the numbers of keys in docs/internals/memory.md.
func TestCacheCapacity(t *testing.T) {
	opts := PebbleOptions{CacheBytes: DefaultPebbleOptions().CacheBytes / 16}
	versions, records, blocks := opts.cacheShares()
	c := openCache(t, versions, records)
	if used := int64(len(c.memory)) + blocks; used > opts.CacheBytes {
		t.Errorf("the caches use %d bytes of %d", used, opts.CacheBytes)
	}
	const keys = 1_000_000 / 16
	each := func(f func(at *cacheCursor)) {
		for i := range keys {
			key := fmt.Append(nil, i)
			at, _ := c.lock(ring.BySlot.Of(key), key)
			f(&at)
			at.unlock()
		}
	}
	body := make([]byte, headerBytes+100)
	each(func(at *cacheCursor) { at.set(head{version: kv.Version{Time: 1}}, body) })
	var withVersion, withRecord int
	each(func(at *cacheCursor) {
		if _, ok := at.version(); ok {
			withVersion++
		}
		if at.data() != nil {
			withRecord++
		}
	})
	if withVersion < 700_000/16 || withRecord < 280_000/16 {
		t.Errorf("of %d keys, %d have a version and %d have a record", keys, withVersion, withRecord)
	}
}

// A complete cache may call a key absent only if it has no record, however full its bucket has been.
func TestCompleteCacheKnowsAbsentKeys(t *testing.T) {
	for _, keys := range []int{bucketSlots / 2, 3 * bucketSlots} {
		c, rng := openCache(t, cacheShards*500, cacheShards*2000), rand.New(rand.NewPCG(1, 2)) // one bucket per shard
		c.complete = true
		lock := func(n int) cacheCursor {
			key := fmt.Append(nil, n)
			id := ring.Hash(key)
			id[len(id)-1] = 0
			at, _ := c.lock(id, key)
			return at
		}
		model := map[int]kv.Version{}
		for step := range 10_000 {
			n := rng.IntN(10 * keys) // most keys are only read
			at := lock(n)
			got, known := at.version()
			if (known && got != model[n]) || (!known && keys <= bucketSlots/2) {
				t.Fatalf("%d keys, step %d: got %v, %v, want %v", keys, step, got, known, model[n])
			}
			switch {
			case n >= keys:
				at.set(head{}, nil)
			case step%4 == 0:
				at.remove()
				delete(model, n)
			default:
				model[n] = kv.Version{Time: uint64(step)}
				at.set(head{version: model[n]}, nil)
			}
			at.unlock()
		}
		c.clear()
		at := lock(-1)
		if at.absent() {
			t.Errorf("%d keys: a cleared cache calls a key absent", keys)
		}
		at.unlock()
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
