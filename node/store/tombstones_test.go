package store_test

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

// byAge is the order of Store.Tombstones.
func byAge(a, b kv.Entry) int {
	return cmp.Or(cmp.Compare(a.Version.Time, b.Version.Time), a.Place.Compare(b.Place), bytes.Compare(a.Key, b.Key))
}

// sameEntries compares entries without hashes.
func sameEntries(a, b []kv.Entry) bool {
	return slices.EqualFunc(a, b, func(a, b kv.Entry) bool { return bytes.Equal(a.Key, b.Key) && a.Version == b.Version })
}

// indexError compares a paginated listing of the tombstones with the tombstones in the store, and describes any
// difference.
func indexError(s kv.Store) error {
	all, err := s.List(ring.FullArc(), kv.Cursor{}, math.MaxInt)
	if err != nil {
		return err
	}
	var want, got []kv.Entry
	expiring := int64(0)
	for _, e := range all {
		if r, _, err := s.GetAt(e.Place, e.Key); err != nil {
			return err
		} else if r.Tombstone {
			want = append(want, kv.Entry{Place: e.Place, Key: e.Key, Version: e.Version})
		} else if r.Expires != 0 {
			expiring++
		}
	}
	slices.SortFunc(want, byAge)
	for page := []kv.Entry{{}}; len(page) > 0; got = append(got, page...) {
		if page, err = s.Tombstones(math.MaxUint64, page[len(page)-1], 7); err != nil {
			return err
		}
	}
	if !sameEntries(got, want) {
		return fmt.Errorf("the index has tombstones\n%v, the store\n%v", got, want)
	}
	if n := s.Stats().Tombstones; n != int64(len(want)) {
		return fmt.Errorf("%d tombstones by the statistics, %d in the store", n, len(want))
	}
	if _, onDisk := s.(*store.Pebble); onDisk {
		const overhead = 10 + 2*21 + 38 // index prefix, two disk key prefixes, record header and checksum
		size := 0
		for _, e := range want {
			size += 2*len(e.Key) + overhead
		}
		if n := s.Stats().TombstoneBytes; n != int64(size) {
			return fmt.Errorf("tombstones take %d bytes by the statistics, want %d", n, size)
		}
	}
	if n := s.Stats().Expiring; n != expiring {
		return fmt.Errorf("%d records expire by the statistics, %d in the store", n, expiring)
	}
	return nil
}

func TestListMarksTombstones(t *testing.T) {
	stores(t, func(t *testing.T, s kv.Store) {
		expired := put("expired", "v", 1)
		expired.Expires = 5
		apply(t, s, tombstone("deleted", 1), put("live", "v", 1), expired)
		if _, err := s.Expire(6, 1); err != nil {
			t.Fatal(err)
		}
		entries, err := s.List(ring.FullArc(), kv.Cursor{}, 10)
		if err != nil || len(entries) != 3 {
			t.Fatalf("got %v, %v, want 3 entries", entries, err)
		}
		for _, e := range entries {
			if key := string(e.Key); e.Tombstone != (key != "live") || (e.Expires == 5) != (key == "expired") {
				t.Errorf("%s: tombstone %v, expiry %d", key, e.Tombstone, e.Expires)
			}
		}
	})
}

func TestTombstones(t *testing.T) {
	stores(t, func(t *testing.T, s kv.Store) {
		apply(t, s, tombstone("c", 3), put("v", "v", 1), tombstone("a", 1), tombstone("b", 2), tombstone("d", 4))
		want := []kv.Entry{entry("a", 1), entry("b", 2), entry("c", 3)}
		got, err := s.Tombstones(version(4).Time, kv.Entry{}, 10)
		if err != nil || !sameEntries(got, want) {
			t.Errorf("got %v, %v, want %v", got, err, want)
		}
		if got, err = s.Tombstones(version(4).Time, want[0], 1); err != nil || !sameEntries(got, want[1:2]) {
			t.Errorf("got %v, %v, want %v", got, err, want[1:2])
		}
		apply(t, s, put("a", "again", 5), tombstone("b", 6))
		if _, err := s.Drop([]kv.Entry{entry("c", 3)}); err != nil {
			t.Fatal(err)
		}
		want = []kv.Entry{entry("d", 4), entry("b", 6)}
		if got, err = s.Tombstones(math.MaxUint64, kv.Entry{}, 10); err != nil || !sameEntries(got, want) {
			t.Errorf("got %v, %v, want %v", got, err, want)
		}
		if err := indexError(s); err != nil {
			t.Error(err)
		}
	})
}

// A corrupt tombstone counts as absent, and the next listing deletes its index entry.
func TestCorruptTombstone(t *testing.T) {
	opts := smallOptions()
	opts.FS = vfs.NewMem()
	s := openPebble(t, "records", opts)
	apply(t, s, tombstone("a", 1), tombstone("b", 1))
	raw, err := s.Raw(store.DiskKey([]byte("a")))
	if err != nil {
		t.Fatal(err)
	}
	raw[len(raw)-1] ^= 1
	if err := s.SetRaw(store.DiskKey([]byte("a")), raw); err != nil {
		t.Fatal(err)
	}
	want := []kv.Entry{entry("b", 1)}
	for range 2 {
		if got, err := s.Tombstones(math.MaxUint64, kv.Entry{}, 10); err != nil || !sameEntries(got, want) || s.Stats().Tombstones != 1 {
			t.Errorf("got %v, %v, %d, want %v", got, err, s.Stats().Tombstones, want)
		}
	}
	apply(t, s, tombstone("a", 1))
	if err := indexError(s); err != nil {
		t.Error(err)
	}
}
