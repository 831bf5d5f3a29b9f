package segments

import (
	"fmt"
	"testing"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

// fill stores n records whose keys follow a format, and returns the size of one of them.
func fill(t *testing.T, s node.Store, format string, n, valueBytes int) int64 {
	t.Helper()
	records := make([]node.Record, n)
	for i := range records {
		key := fmt.Appendf(nil, format, i)
		records[i] = node.Record{Key: key, Place: ring.BySlot.Of(key), Value: make([]byte, valueBytes), Version: node.Version{Time: 1, Origin: 1}}
	}
	if _, err := s.Apply(records); err != nil {
		t.Fatal(err)
	}
	return int64(records[0].Size())
}

func TestEvenKeysAreOneSegmentPerRange(t *testing.T) {
	s := store.NewMemory()
	size := fill(t, s, "key-%05d", 10_000, 100)
	a, b := ring.Hash([]byte("a")), ring.Hash([]byte("b"))
	arcs := []ring.Arc{{After: a, Through: b}, {After: b, Through: a}}
	got, err := Of(s, arcs)
	if err != nil || len(got) != 2 || got[0].Arc != arcs[0] || got[1].Arc != arcs[1] {
		t.Fatalf("got %v, %v; want one segment for each of %v", got, err, arcs)
	}
	if records, bytes := got[0].Records+got[1].Records, got[0].Bytes+got[1].Bytes; records != 10_000 || bytes != 10_000*size {
		t.Errorf("got %d records and %d bytes, want 10000 records of %d bytes each", records, bytes, size)
	}
}

func TestLargeTagIsItsOwnSegment(t *testing.T) {
	s := store.NewMemory()
	fill(t, s, "key-%05d", 5000, 10)
	size := fill(t, s, "{tag}%05d", 3000, 500)
	whole := ring.FullArc()
	got, err := Of(s, []ring.Arc{whole})
	if err != nil || len(got) != 3 {
		t.Fatalf("got %v, %v; want the tag and one segment on each side", got, err)
	}
	if tag := got[1]; !tag.Arc.Contains(ring.BySlot.Of([]byte("{tag}"))) || tag.Arc.Share() > 1e-6 || tag.Records != 3000 || tag.Bytes != 3000*size {
		t.Errorf("got %+v, want a narrow segment with 3000 records of %d bytes each", tag, size)
	}
	if got[0].Arc.After != whole.After || got[0].Arc.Through != got[1].Arc.After || got[1].Arc.Through != got[2].Arc.After || got[2].Arc.Through != whole.Through {
		t.Errorf("%v do not cover the ring", got)
	}
}
