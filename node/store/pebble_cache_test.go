package store_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"runtime/debug"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

// A hookedStore can run a function in the middle of a store operation, when the operation uses a file.
type hookedStore struct {
	*store.Pebble
	disk vfs.FS
	hook atomic.Pointer[fileHook]
}

type fileHook struct {
	matches func(errorfs.Op) bool
	run     func()
}

func readsTable(op errorfs.Op) bool {
	return op.Kind == errorfs.OpFileReadAt && filepath.Ext(op.Path) == ".sst"
}

func startsLog(op errorfs.Op) bool {
	return (op.Kind == errorfs.OpCreate || op.Kind == errorfs.OpReuseForWrite) && filepath.Ext(op.Path) == ".log"
}

// openHooked returns a store whose records are in the cache and in a table, but not in the block cache.
func openHooked(t *testing.T, records ...kv.Record) *hookedStore {
	s, opts := &hookedStore{disk: vfs.NewMem()}, manualOptions()
	opts.MemTableBytes = 256 << 10
	opts.FS = errorfs.Wrap(s.disk, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if h := s.hook.Load(); h != nil && h.matches(op) && withinInterrupt() && s.hook.CompareAndSwap(h, nil) {
			h.run()
		}
		return nil
	}))
	s.Pebble = openPebble(t, "records", opts)
	apply(t, s, records...)
	if err := s.Compact(); err != nil {
		t.Fatal(err)
	}
	return s
}

// withinInterrupt tells the operation under test from Pebble's background jobs, which use the same files.
func withinInterrupt() bool {
	return strings.Contains(string(debug.Stack()), "(*hookedStore).interrupt")
}

// interrupt calls operation, and calls run when the first matching file operation begins.
func (s *hookedStore) interrupt(t *testing.T, operation func(), matches func(errorfs.Op) bool, run func()) {
	t.Helper()
	s.hook.Store(&fileHook{matches, run})
	operation()
	if s.hook.Swap(nil) != nil {
		t.Fatal("the operation was not interrupted")
	}
}

func wantRecord(t *testing.T, s kv.Store, want kv.Record) {
	t.Helper()
	if v, err := s.VersionAt(want.Place, want.Key); err != nil || v != want.Version {
		t.Errorf("got version %v, %v, want %v", v, err, want.Version)
	}
	if got, ok, err := s.GetAt(want.Place, want.Key); err != nil || !ok || !equal(got, want) {
		t.Errorf("got %+v, %v, %v, want %+v", got, ok, err, want)
	}
}

// The test overwrites the records in the database, so any operation that reads them reports corruption.
func TestCachedKeysDoNotReadTheDatabase(t *testing.T) {
	small, large := put("small", "value", 1), put("large", strings.Repeat("v", 20_000), 1)
	for _, filledBy := range []string{"writes", "reads"} {
		s := openHooked(t, small, large)
		if filledBy == "reads" {
			s.ClearCache()
			wantRecord(t, s, small)
			wantRecord(t, s, large)
		}
		if err := errors.Join(s.SetRawBelowCache(store.DiskKey(small.Key), nil), s.SetRawBelowCache(store.DiskKey(large.Key), nil)); err != nil {
			t.Fatal(err)
		}
		wantRecord(t, s, small)
		if v, err := s.VersionAt(large.Place, large.Key); err != nil || v != large.Version {
			t.Errorf("got version %v, %v, want %v", v, err, large.Version)
		}
		apply(t, s, put("small", "latest", 2), put("large", "latest", 2))
		if n := s.CorruptRecords(); n != 0 {
			t.Errorf("read %d records although %s had filled the cache", n, filledBy)
		}
		wantTree(t, s.Pebble, 2)
	}
}

func TestCachedAbsenceEndsWithAWrite(t *testing.T) {
	s, r := openHooked(t), put("key", "value", 1)
	for range 2 {
		for range 2 { // a miss, then a hit
			if got, ok := get(t, s, "key"); ok {
				t.Fatalf("got %+v", got)
			}
		}
		apply(t, s, r)
		wantRecord(t, s, r)
		if n, err := s.Drop([]kv.Entry{{Place: r.Place, Key: r.Key, Version: r.Version}}); n != 1 || err != nil {
			t.Fatalf("dropped %d, %v", n, err)
		}
	}
}

// An owner reads a key before it writes the key, whereas other replicas only write it.
func TestReplicatedWritesLeaveReadKeysInTheCache(t *testing.T) {
	s, value := openHooked(t), strings.Repeat("v", 400)
	replicate := func(version int) {
		records := make([]kv.Record, 3000) // twice the size of the record cache
		for i := range records {
			records[i] = put(fmt.Sprint(i), value, version)
		}
		apply(t, s, records...)
	}
	replicate(1)
	s.ClearCache()
	existing, created := put("7", value, 3), put("created", value, 3)
	for _, r := range []kv.Record{existing, created} {
		get(t, s, string(r.Key))
		apply(t, s, r)
	}
	replicate(2)
	for _, r := range []kv.Record{existing, created} {
		if !s.HasCachedRecord(r.Place, r.Key) {
			t.Errorf("%s was evicted", r.Key)
		}
	}
}

func TestReadDoesNotCacheWhatAWriteHasReplaced(t *testing.T) {
	// Only the version is cached, so the read needs the table and the write does not.
	old, latest := put("key", "old", 1), put("key", "latest", 2)
	old.Value = make([]byte, 20_000)
	s := openHooked(t, old)
	s.interrupt(t, func() { get(t, s, "key") }, readsTable, func() { apply(t, s, latest) })
	wantRecord(t, s, latest)
}

func TestCacheHidesACommitInProgress(t *testing.T) {
	old, latest := put("key", "old", 1), put("key", "latest", 2)
	s := openHooked(t, old)
	filler := put("filler", strings.Repeat("v", 300<<10), 1) // larger than a memtable, so the commit starts a new log
	s.interrupt(t, func() { apply(t, s, latest, filler) }, startsLog, func() { wantRecord(t, s, old) })
	wantRecord(t, s, latest)
}

func TestFailedCommitLeavesNothingInTheCache(t *testing.T) {
	old := put("key", "old", 1)
	s := openHooked(t, old)
	if err := s.RejectCommits(); err != nil {
		t.Fatal(err)
	}
	if _, err := s.Apply([]kv.Record{put("key", "rejected", 2), put("new", "rejected", 2)}); !errors.Is(err, kv.ErrStore) {
		t.Fatalf("got %v, want kv.ErrStore", err)
	}
	wantRecord(t, s, old)
	if r, ok := get(t, s, "new"); ok {
		t.Errorf("got %+v, which was never stored", r)
	}
	if err := s.Abandon(); err != nil {
		t.Error(err)
	}
}

// Repair sends the version that the store had, so a stale cache would make the store ignore it.
func TestRepairReplacesACachedCorruptRecord(t *testing.T) {
	for name, find := range map[string]func(*hookedStore) error{
		"scrub": func(s *hookedStore) error { _, err := s.Scrub(context.Background()); return err },
		"list":  func(s *hookedStore) error { _, err := s.List(ring.FullArc(), kv.Cursor{}, 10); return err },
	} {
		t.Run(name, func(t *testing.T) {
			r := put("key", "value", 1)
			s := openHooked(t, r)
			if err := errors.Join(s.SetRawBelowCache(store.DiskKey(r.Key), []byte("corrupt")), find(s)); err != nil {
				t.Fatal(err)
			}
			if v, err := s.VersionAt(r.Place, r.Key); err != nil || !v.IsZero() {
				t.Errorf("got version %v, %v for a corrupt record", v, err)
			}
			apply(t, s, r)
			wantRecord(t, s, r)
			wantTree(t, s.Pebble, 1)
		})
	}
}

// The write subtracts the cached version from the hash tree, while the scrub finds that the record is corrupt.
func TestScrubRacesWithAWriteOfACachedCorruptRecord(t *testing.T) {
	s := openHooked(t, put("key", "old", 1), put("other", "value", 1))
	if err := s.SetRawBelowCache(store.DiskKey([]byte("key")), []byte("corrupt")); err != nil {
		t.Fatal(err)
	}
	latest := put("key", "latest", 2)
	s.interrupt(t, func() {
		if r, err := s.Scrub(context.Background()); err != nil || r.Corrupt != 1 {
			t.Errorf("got %+v, %v, want one corrupt record", r, err)
		}
	}, readsTable, func() { apply(t, s, latest) })
	noError(t, s.Recount())
	wantRecord(t, s, latest)
	wantTree(t, s.Pebble, 2)
}

func TestSalvageRemovesLostRecordsFromTheCache(t *testing.T) {
	records, rng := ringOrder(400), rand.NewChaCha8([32]byte{})
	for i := range records {
		records[i].Value = make([]byte, 500)
		_, _ = rng.Read(records[i].Value) // never fails
	}
	s := openHooked(t)
	apply(t, s, records...)
	if err := s.Compact(); err != nil {
		t.Fatal(err)
	}
	spoilTables(t, s.disk, 100_000)
	var lost []kv.Record
	for _, r := range records {
		if _, err := s.Raw(store.DiskKey(r.Key)); err != nil {
			lost = append(lost, r)
		}
	}
	if len(lost) == 0 {
		t.Fatal("no block is corrupt")
	}
	if v, err := s.VersionAt(lost[0].Place, lost[0].Key); err != nil || v != lost[0].Version {
		t.Fatalf("got version %v, %v, want the cached one", v, err)
	}
	if err := s.Salvage(); err != nil {
		t.Fatal(err)
	}
	for _, r := range lost {
		if v, err := s.VersionAt(r.Place, r.Key); err != nil || !v.IsZero() {
			t.Fatalf("got version %v, %v for a record that was removed", v, err)
		}
	}
}
