package keycache

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/node/store/internal/codec"
	"github.com/chordkv/chord/ring"
)

func openCache(t *testing.T, indexBytes, recordBytes int64) *Cache {
	t.Helper()
	c := new(Cache)
	if err := c.open(Size{Index: indexBytes, Records: recordBytes}, initialSize); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := c.Close(); err != nil {
			t.Error(err)
		}
	})
	return c
}

// All keys share one small shard, so slots are reused and the log wraps around many times.
func TestCacheReturnsTheLatestOrNothing(t *testing.T) {
	t.Run("fixed", func(t *testing.T) {
		checkLatestOrNothing(t, openCache(t, shardCount*1000, shardCount*2000), 50)
	})
	t.Run("moving", func(t *testing.T) {
		c := openGrowing(t, Size{Index: shardCount * 1000, Records: shardCount * 6000})
		checkLatestOrNothing(t, c, 50)
		if got := c.movedLogs.Load(); got != 1 {
			t.Errorf("%d logs have moved, want 1", got)
		}
	})
	t.Run("growing", func(t *testing.T) {
		c, calls := openGrowing(t, Size{Index: shardCount * 8000, Records: shardCount * 4000}), 0
		c.hasRoom = func() bool { calls++; return calls%testtier.Pick(300, 1000) == 0 } // spreads the growth over the test
		checkLatestOrNothing(t, c, 100)
		if got := c.shards[0].size.Load(); got != 16 {
			t.Errorf("the index has grown to %d buckets, want 16", got)
		}
	})
}

func checkLatestOrNothing(t *testing.T, c *Cache, keys int) {
	rng := rand.New(rand.NewPCG(1, 2))
	type cached struct {
		head codec.Head
		body []byte
	}
	model := map[string]cached{}
	var heads, bodies, misses int
	steps := testtier.Pick(30_000, 100_000)
	for step := range steps {
		key := fmt.Append(nil, rng.IntN(keys))
		id := ring.Hash(key)
		id[len(id)-1] = 0
		at, _ := c.Lock(id, key)
		want, known := model[string(key)]
		version, found := at.Version()
		h, complete := at.Head()
		switch body := at.AppendBody(nil); {
		case found && (!known || version != want.head.Version), complete && h != want.head, body != nil && !bytes.Equal(body, want.body):
			at.Unlock()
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
			c.Clear()
			clear(model)
		case n < 50:
			at.Remove()
			delete(model, string(key))
		default:
			r := kv.Record{
				Version: kv.Version{Time: uint64(step + 1), Origin: rng.Uint64()}, Tombstone: n%5 == 0, Expires: int64(n % 3),
				Value: bytes.Repeat([]byte{byte(step)}, rng.IntN(250)), Flags: uint64(n % 2),
			}
			var body []byte
			if n%7 > 0 {
				body = make([]byte, codec.EncodedBytes(&r)-codec.ChecksumBytes)
				codec.EncodeBody(body, &r)
			}
			at.Set(codec.HeadOf(&r), body)
			if h, ok := at.Head(); !ok || h != codec.HeadOf(&r) {
				at.Unlock()
				t.Fatalf("step %d: got the head %+v, %v right after caching %+v", step, h, ok, codec.HeadOf(&r))
			}
			model[string(key)] = cached{codec.HeadOf(&r), body}
		}
		at.Unlock()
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

// A complete cache may call a key absent only if it has no record, however full its bucket has been.
func TestCompleteCacheKnowsAbsentKeys(t *testing.T) {
	for _, keys := range []int{bucketSlots / 2, 3 * bucketSlots} {
		c, rng := openCache(t, shardCount*500, shardCount*2000), rand.New(rand.NewPCG(1, 2)) // one bucket per shard
		c.complete = true
		lock := func(n int) Cursor {
			key := fmt.Append(nil, n)
			id := ring.Hash(key)
			id[len(id)-1] = 0
			at, _ := c.Lock(id, key)
			return at
		}
		model := map[int]kv.Version{}
		for step := range 10_000 {
			n := rng.IntN(10 * keys) // most keys are only read
			at := lock(n)
			got, known := at.Version()
			if (known && got != model[n]) || (!known && keys <= bucketSlots/2) {
				t.Fatalf("%d keys, step %d: got %v, %v, want %v", keys, step, got, known, model[n])
			}
			switch {
			case n >= keys:
				at.Set(codec.Head{}, nil)
			case step%4 == 0:
				at.Remove()
				delete(model, n)
			default:
				model[n] = kv.Version{Time: uint64(step)}
				at.Set(codec.Head{Version: model[n]}, nil)
			}
			at.Unlock()
		}
		c.Clear()
		at := lock(-1)
		if at.Absent() {
			t.Errorf("%d keys: a cleared cache calls a key absent", keys)
		}
		at.Unlock()
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
