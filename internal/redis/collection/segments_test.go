package collection_test

import (
	"errors"
	"fmt"
	"maps"
	"testing"

	"github.com/chordkv/chord/internal/dataformat/redo"
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
)

const scatteredFields = 500

// segmented returns a store with a busy hash whose log has segments, and the keys of those segments.
func segmented(t *testing.T) (s hashStore, cache *collection.Cache, segments []string) {
	s, cache = newHashStore(t), collection.NewCache(4<<20)
	s.update(cache, 0, scatteredFields, valueOf(0))
	s.update(cache, 0, scatteredFields, valueOf(1))
	s.update(cache, 0, 1, valueOf(0))
	before := maps.Clone(s.records)
	for from := 0; from < 200; from += 20 {
		s.update(cache, from, from+20, valueOf(2))
	}
	for k := range s.records {
		if !before[k].Found {
			segments = append(segments, k)
		}
	}
	if len(segments) < 3 || !redo.HasLog(s.records[key].Value) {
		t.Fatalf("the log has %d segments", len(segments))
	}
	return s, cache, segments
}

func (s hashStore) countFound(keys []string) (n int) {
	for _, k := range keys {
		if s.records[k].Found {
			n++
		}
	}
	return n
}

func TestSegmentsLastUntilTheCheckpoint(t *testing.T) {
	s, _, segments := segmented(t)
	if s.sweep(t, s.do, s.do, true); s.countFound(segments) != len(segments) {
		t.Fatal("a sweep has deleted a segment")
	}
	// A new owner replays the segments once. Its first update makes a checkpoint, which drops them.
	s.update(collection.NewCache(4<<20), 200, scatteredFields, valueOf(2))
	if n := s.countFound(segments); n > 0 || redo.HasLog(s.records[key].Value) {
		t.Errorf("%d segments remain", n)
	}
	s.want(scatteredFields, valueOf(2))
}

func TestFreeDeletesSegments(t *testing.T) {
	s, _, segments := segmented(t)
	if err := collection.Free([]byte(key), s.records[key].Value, s.do); err != nil || s.countFound(segments) > 0 {
		t.Errorf("%d segments remain: %v", s.countFound(segments), err)
	}
}

func TestLostSegment(t *testing.T) {
	s, _, segments := segmented(t)
	delete(s.records, segments[0])
	if err := collection.Verify(s.do, []byte(key), s.records[key]); !errors.Is(err, node.ErrCorrupt) {
		t.Errorf("got %v, want %v", err, node.ErrCorrupt)
	}
}

// A segment whose head has not been stored survives a sweep. Giving up deletes it, but no earlier segment.
func TestSegmentInFlight(t *testing.T) {
	s, cache, segments := segmented(t)
	s.sweep(t, s.do, s.do, true)
	before := maps.Clone(s.records)
	c, _ := cache.Open(node.Hash, []byte(key), s.records[key].Value, s.do, bulk, 1)
	for i := range 40 {
		c.Put([][]byte{fmt.Append(nil, i), []byte(valueOf(3))})
	}
	if _, err := c.Value(); err != nil {
		t.Fatal(err)
	}
	var fresh []string
	for k := range s.records {
		if _, old := before[k]; !old {
			fresh = append(fresh, k)
		}
	}
	if s.sweep(t, s.do, s.do, false); s.countFound(fresh) != 1 {
		t.Fatalf("%d of %d new pages remain after a sweep, want 1", s.countFound(fresh), len(fresh))
	}
	if c.GiveUp(s.do); s.countFound(fresh) != 0 || s.countFound(segments) != len(segments) {
		t.Errorf("%d new and %d earlier segments remain", s.countFound(fresh), s.countFound(segments))
	}
}

// Scattered updates keep the head small, and still get a checkpoint from time to time.
func TestHeadOfScatteredUpdates(t *testing.T) {
	s, cache, _ := segmented(t)
	checkpoints, logged, bytes := 0, 0, 0
	for i := range 500 {
		from := i * 10 % scatteredFields
		s.update(cache, from, from+10, valueOf(3+i/50%2))
		if head := s.records[key].Value; redo.HasLog(head) {
			logged, bytes = logged+1, bytes+len(head)
		} else {
			checkpoints++
		}
	}
	// Without segments, these 250 KB of effects would need more than 70 checkpoints.
	if checkpoints == 0 || checkpoints > 25 || bytes/logged > bulk.Page {
		t.Errorf("%d checkpoints, and heads of %d bytes on average", checkpoints, bytes/logged)
	}
	s.want(scatteredFields, valueOf(4))
}
