package collection_test

import (
	"fmt"
	"testing"

	"github.com/chordkv/chord/internal/dataformat/redo"
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
)

// update sets some fields of the hash through a cache, and returns how many calls of the ring have written pages.
func (s hashStore) update(cache *collection.Cache, from, to int, value string) (calls int) {
	ring := func(ops []node.Op) []node.Answer {
		if ops[0].Kind == node.OpPut {
			calls++
		}
		return s.do(ops)
	}
	c, _ := cache.Open(node.Hash, []byte(key), s.records[key].Value, ring, bulk, 1)
	for i := from; i < to; i++ {
		c.Put([][]byte{fmt.Append(nil, i), []byte(value)})
	}
	head, err := c.Value()
	if err != nil {
		s.t.Fatal(err)
	}
	s.one(node.Op{Kind: node.OpPut, Key: []byte(key), Value: head})
	r := s.records[key]
	r.Form = node.Hash
	s.records[key] = r
	if cleanup := c.Commit(ring); cleanup != nil {
		cleanup.Run(s.do)
	}
	cache.Keep(c, true, 1)
	return calls
}

// A checkpoint that rewrites a busy collection needs one call, and leaves the old pages to a sweep.
func TestCheckpointOfBusyCollection(t *testing.T) {
	s, cache := newHashStore(t), collection.NewCache(1<<20)
	s.update(cache, 0, 500, valueOf(0))
	once := s.bytes()
	s.update(cache, 0, 500, valueOf(1))
	s.update(cache, 0, 1, valueOf(2))
	if !redo.HasLog(s.records[key].Value) {
		t.Fatal("the third update has not been logged")
	}
	if calls := s.update(cache, 0, 500, valueOf(3)); calls != 1 || redo.HasLog(s.records[key].Value) {
		t.Errorf("the checkpoint has written pages in %d calls", calls)
	}
	keys := len(s.records)
	if s.sweep(t, s.do, s.do, false); s.bytes() > once*5/4 || len(s.records) != keys {
		t.Errorf("got %d bytes in %d keys after a sweep, want about %d in %d", s.bytes(), len(s.records), once, keys)
	}
	s.want(500, valueOf(3))
}

// A collection stays decoded only if it fits in the cache. Otherwise each update replays the log.
func TestCacheLimit(t *testing.T) {
	for limit, cached := range map[int]bool{1 << 20: true, 1 << 10: false} {
		s, cache := newHashStore(t), collection.NewCache(limit)
		s.update(cache, 0, 500, valueOf(0))
		s.update(cache, 0, 500, valueOf(1))
		s.update(cache, 0, 20, valueOf(2))
		before := s.ops
		segments := s.update(cache, 0, 20, valueOf(1)) // each call writes one
		if reads := s.ops - before - segments; reads == 0 != cached {
			t.Errorf("an update with a cache of %d bytes has read %d pages", limit, reads)
		}
		s.want(500, valueOf(1))
	}
}
