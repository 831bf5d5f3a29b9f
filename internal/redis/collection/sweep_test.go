package collection_test

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
)

// sweep frees the obsolete pages of all collections, and returns how many it has deleted.
func (f *fakeRing) sweep(t *testing.T, ring, peek collection.Ring, abandoned bool) (freed int) {
	t.Helper()
	sets := make(collection.PageSets)
	for _, key := range slices.Sorted(maps.Keys(f.records)) {
		sets.Add([]byte(key))
	}
	sweep := collection.Sweep{Ring: ring, Peek: peek, Abandoned: func(node.Version) bool { return abandoned }}
	for _, prefix := range slices.Sorted(maps.Keys(sets)) {
		found, err := sweep.Examine(*sets[prefix])
		if err != nil {
			t.Fatal(err)
		}
		ring(append(found.Shrinks, found.Deletes...))
		freed += len(found.Deletes) + len(found.Shrinks)
	}
	return freed
}

// bulk has pages so large, and heads so small, that an update of a few dozen fields has to relocate its pages.
var bulk = collection.Sizes{Small: 100, Page: 400, Most: 8192, Read: 1 << 20}

// hashStore is a ring that holds one hash.
type hashStore struct {
	*fakeRing
	t *testing.T
}

func newHashStore(t *testing.T) hashStore {
	collection.SeedIDs(t, 1)
	return hashStore{&fakeRing{records: make(map[string]node.Result)}, t}
}

// prepare writes the pages of an update that sets some fields, and returns the function that stores its head. The
// writer then crashes unless it is told to finish.
func (s hashStore) prepare(fields int, value string) (store func(finish bool)) {
	c, _ := collection.Open(node.Hash, []byte(key), s.records[key].Value, s.do, bulk)
	for i := range fields {
		c.Put([][]byte{fmt.Append(nil, i), []byte(value)})
	}
	head, err := c.Value()
	if err != nil {
		s.t.Fatal(err)
	}
	return func(finish bool) {
		s.clock++
		s.records[key] = node.Result{Found: true, Form: node.Hash, Value: head, Version: node.Version{Time: s.clock}}
		if !finish {
			return
		}
		if cleanup := c.Commit(s.do); cleanup != nil {
			cleanup.Run(s.do)
		}
	}
}

func (s hashStore) bytes() (n int) {
	for _, r := range s.records {
		n += len(r.Value)
	}
	return n
}

func (s hashStore) want(fields int, value string) {
	s.t.Helper()
	items := s.see(s.t, node.Hash, bulk)
	if got := bytes.Count(bytes.Join(items, []byte(" ")), []byte(value)); len(items) != 2*fields || got != fields {
		s.t.Errorf("got %d items, of which %d are %q, want %d such fields", len(items), got, value, fields)
	}
}

func valueOf(n int) string { return fmt.Sprintf("%40d.", n) }

// Rewriting all pages again and again uses no further keys, and so leaves no tombstones. It also keeps only one copy.
func TestRewritesReuseKeys(t *testing.T) {
	s := newHashStore(t)
	s.prepare(500, valueOf(0))(true)
	once := s.bytes()
	s.prepare(500, valueOf(1))(true)
	keys := slices.Sorted(maps.Keys(s.records))
	for n := 2; n < 6; n++ {
		s.prepare(500, valueOf(n))(true)
		if deleted := s.sweep(t, s.do, s.do, true); deleted > 0 || !slices.Equal(slices.Sorted(maps.Keys(s.records)), keys) {
			t.Fatalf("rewrite %d changed the keys of the pages; a sweep deleted %d", n, deleted)
		}
		s.want(500, valueOf(n))
		if got := s.bytes(); got > once*5/4 {
			t.Errorf("rewrite %d: got %d bytes, want about %d", n, got, once)
		}
	}
}

// Of two updates of the same head, the one that stores its head is not affected by the other.
func TestConcurrentRewrites(t *testing.T) {
	for winner := range 2 {
		s := newHashStore(t)
		s.prepare(500, valueOf(7))(true)
		s.prepare(500, valueOf(8))(true)
		updates := []func(bool){s.prepare(500, valueOf(0)), s.prepare(500, valueOf(1))}
		updates[winner](true)
		s.sweep(t, s.do, s.do, false)
		s.want(500, valueOf(winner))
	}
}

// A sweep frees what a crashed writer has left, at once if that is certainly obsolete.
func TestSweep(t *testing.T) {
	for name, c := range map[string]struct {
		crash     func(s hashStore)
		fields    int  // that the hash has afterward
		uncertain bool // the writer could still be running
	}{
		"before the cleanup":    {crash: func(s hashStore) { s.prepare(500, valueOf(1))(false); s.prepare(500, valueOf(0))(false) }, fields: 500},
		"before the head":       {crash: func(s hashStore) { s.prepare(500, valueOf(1)) }, fields: 500, uncertain: true},
		"after a delete":        {crash: func(s hashStore) { delete(s.records, key) }},
		"after a string is set": {crash: func(s hashStore) { s.records[key] = node.Result{Found: true, Value: s.records[key].Value[:9]} }},
	} {
		t.Run(name, func(t *testing.T) {
			s := newHashStore(t)
			s.prepare(500, valueOf(0))(true)
			once := s.bytes()
			c.crash(s)
			if early := s.sweep(t, s.do, s.do, false); early == 0 != c.uncertain {
				t.Errorf("the sweep freed %d recent pages", early)
			}
			if late := s.sweep(t, s.do, s.do, true); late > 0 != c.uncertain {
				t.Errorf("the sweep freed %d abandoned pages", late)
			}
			if got, want := s.bytes(), 9+once*5/4*c.fields/500; got > want {
				t.Errorf("got %d bytes, want at most %d", got, want)
			}
			if c.fields > 0 {
				s.want(c.fields, valueOf(0))
			}
		})
	}
}

// A sweep keeps the pages of a collection whose first head is stored just after the sweep has read the key.
func TestSweepDuringCreation(t *testing.T) {
	s := newHashStore(t)
	store := s.prepare(500, valueOf(0))
	s.sweep(t, s.do, s.do, false)
	s.sweep(t, func(ops []node.Op) []node.Answer {
		answers := s.do(ops)
		if store != nil {
			store(true)
			store = nil
		}
		return answers
	}, s.do, false)
	s.want(500, valueOf(0))
}

// The estimated size is close to the true one even if a few elements hold most of the bytes.
func TestEstimatedSize(t *testing.T) {
	sizes := collection.Sizes{Small: 100, Page: 1024, Most: 1 << 20, Read: 1 << 20}
	for _, n := range []int{1000, 25_000} {
		f := &fakeRing{records: make(map[string]node.Result)}
		items := slices.Repeat([][]byte{make([]byte, 100)}, n)
		for i := range 5 {
			items[100*i+7] = make([]byte, 500_000)
		}
		want := len(collection.Append(nil, items))
		f.change(t, node.List, sizes, func(c *collection.Collection) { c.Insert(0, items) })
		c, _ := collection.Open(node.List, []byte(key), f.records[key].Value, f.do, sizes)
		if got := c.EstimatedSize(); c.Err() != nil || got < want*98/100 || got > want*102/100 {
			t.Errorf("%d elements: got %d, %v, want %d ± 2%%", n, got, c.Err(), want)
		}
	}
}
