package keycache

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/node/store/internal/codec"
	"github.com/chordkv/chord/ring"
)

// A cache grows and shrinks repeatedly. It never returns another record, and never makes a stored key seem absent.
func TestCacheShrinksWithItsData(t *testing.T) {
	const written = 30_000
	tests := []struct {
		name                                string
		kept, reported, minCached, maxBytes int
		cleared                             bool
	}{
		{name: "few keys stay", kept: 1000, reported: 1000, minCached: 950, maxBytes: 2 << 20},
		{name: "all keys stay", kept: written, reported: written, minCached: written * 95 / 100, maxBytes: 16 << 20},
		{name: "merged buckets overflow", kept: written / 2, minCached: 500, maxBytes: 16 << 20},
		{name: "the cache was cleared", kept: 1000, reported: 1000, maxBytes: 2 << 20, cleared: true},
	}
	for _, test := range testtier.Pick(tests[:1], tests) {
		raced.Bubble(t, func(t *testing.T) {
			c, stored := openGrowing(t, Size{Index: shardCount * 256_000, Records: 64 << 20}), 0
			c.complete, c.storedKeys = true, func() int64 { return int64(stored) }
			with := func(i int, f func(at *Cursor)) {
				key := fmt.Append(nil, i)
				at, _ := c.Lock(ring.Hash(key), key)
				defer at.Unlock()
				f(&at)
			}
			version := func(i int) kv.Version { return kv.Version{Time: uint64(i + 1)} }
			body := func(i int) []byte { return fmt.Append(make([]byte, 200), i) }
			check := func(keys int) (cached int) {
				for i := range keys {
					with(i, func(at *Cursor) {
						v, known := at.Version()
						data := at.Data()
						if known && v != version(i) || data != nil && !bytes.Equal(data, body(i)[codec.VersionBytes:]) {
							t.Fatalf("%s: key %d has version %v and data %q", test.name, i, v, data)
						}
						if data != nil {
							cached++
						}
					})
				}
				return cached
			}
			for _, first := range []int{0, test.kept} {
				stored = written
				for i := first; i < written; i++ {
					with(i, func(at *Cursor) { at.Set(codec.Head{Version: version(i)}, body(i)) })
				}
				check(written)
				for i := test.kept; i < written; i++ {
					with(i, (*Cursor).Remove)
				}
				if test.cleared {
					c.Clear()
				}
				stored = test.reported
				c.Shrink(t.Context())
				cached, used := check(test.kept), c.rows()*shardCount*bucketBytes
				for i := range c.shards {
					used += len(c.shards[i].records)
				}
				if cached < test.minCached || used > test.maxBytes || test.cleared && cached > 0 {
					t.Errorf("%+v: got %d records in %d bytes", test, cached, used)
				}
			}
		})
	}
}
