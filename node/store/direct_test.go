package store_test

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/node/store"
)

func openUncached(t *testing.T) *store.Pebble {
	opts := inMemory(manualOptions())
	opts.CacheBytes = 0
	return openPebble(t, "records", opts)
}

// This test fails if a newer Pebble or a changed option gives the store's own tables a format that direct reads lack.
func TestOwnTablesAreReadDirectly(t *testing.T) {
	s, records := openUncached(t), sortedBatch(ingestible, 1)
	check := func(origin string) {
		t.Helper()
		noError(t, s.RefreshDirectReads())
		before := s.Metrics()
		for _, r := range records[:100] {
			got, _, err := s.GetAt(r.Place, r.Key)
			if err != nil || got.Version != r.Version {
				t.Fatalf("after %s: got version %v, want %v: %v", origin, got.Version, r.Version, err)
			}
			if v, err := s.VersionAt(r.Place, append(slices.Clip(r.Key), 0)); err != nil || !v.IsZero() {
				t.Fatalf("after %s: got version %v for an absent key: %v", origin, v, err)
			}
		}
		for i := range records[:100] {
			records[i].Version.Time++
			apply(t, s, records[i])
		}
		if after := s.Metrics(); after.DirectReads-before.DirectReads < 295 {
			t.Errorf("after %s: %d of 300 searches were direct", origin, after.DirectReads-before.DirectReads)
		}
	}
	apply(t, s, records...)
	if s.Ingestions() == 0 {
		t.Fatal("the store has not ingested the batch")
	}
	check("an ingestion")
	noError(t, s.Flush())
	check("a flush")
	noError(t, s.Compact())
	check("a compaction")
}

// No read returns an older state than a finished change or an earlier read has shown, while the store goes through
// commits, flushes, compactions, ingestions and range deletions.
func TestDirectReadsDuringChanges(t *testing.T) {
	s, records := openUncached(t), sortedBatch(ingestible, 1)
	// An even step writes the version of that number, and an odd step drops the key.
	begun, seen := make([]atomic.Int64, len(records)), make([]atomic.Int64, len(records))
	check := func(i int) {
		r, first := &records[i], seen[i].Load()
		got, found, err := s.GetAt(r.Place, r.Key)
		step, last := int64(got.Version.Time), begun[i].Load()
		mayLack := first == 0 || first%2 == 1 || last > first
		if err != nil || !found && !mayLack || found && (step < first || step > last || !bytes.Equal(got.Value, r.Value)) {
			t.Errorf("key %d has version %d between steps %d and %d: %v", i, step, first, last, err)
		}
		if step > first {
			seen[i].CompareAndSwap(first, step)
		}
	}
	step := int64(0)
	change := func(first, n int, drop int64) {
		step += 2
		batch, entries := slices.Clone(records[first:first+n]), make([]kv.Entry, n)
		for i := range batch {
			r := &batch[i]
			r.Version.Time = uint64(seen[first+i].Load())
			entries[i] = kv.Entry{Place: r.Place, Key: r.Key, Version: r.Version}
			r.Version.Time = uint64(step)
			begun[first+i].Store(step + drop)
		}
		if drop == 1 {
			_, err := s.Drop(entries)
			noError(t, err)
		} else {
			apply(t, s, batch...)
		}
		for i := first; i < first+n; i++ {
			seen[i].Store(step + drop)
			check(i)
		}
	}

	const busyKeys = 300 // enough for a range deletion
	var done atomic.Bool
	var background sync.WaitGroup
	defer background.Wait()
	defer done.Store(true)
	background.Go(func() {
		for !done.Load() && !t.Failed() {
			check(rand.IntN(busyKeys))
			runtime.Gosched()
		}
	})
	for round := 0; round < testtier.Pick(2, 40) && !t.Failed(); round++ {
		change(0, len(records), 0)
		noError(t, s.RefreshDirectReads())
		if round%2 == 1 {
			change(0, busyKeys, 1)
			noError(t, s.RefreshDirectReads())
		}
		for range 4 {
			var maintenance sync.WaitGroup
			maintenance.Go(func() {
				work := []func() error{s.Flush, s.Flush, s.Compact}[rand.IntN(3)]
				if err := errors.Join(work(), s.RefreshDirectReads()); err != nil {
					t.Error(err)
				}
			})
			for range 50 {
				change(rand.IntN(busyKeys), 2, rand.Int64N(8)/7)
			}
			maintenance.Wait()
		}
	}
	if m := s.Metrics(); m.DirectReads < 100 {
		t.Errorf("got only %d direct reads, and %d of Pebble", m.DirectReads, m.EngineReads)
	}
}

// stalledFlushFS delays the flushes that begin while it is stalled.
type stalledFlushFS struct {
	vfs.FS
	stalled *sync.RWMutex
}

func (f stalledFlushFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if category == "pebble-memtable-flush" {
		f.stalled.RLock()
		defer f.stalled.RUnlock()
	}
	return f.FS.Create(name, category)
}

// After a crash, Pebble flushes the logs that it replays, except a final batch of just under half a memtable.
func TestDirectReadsAfterReplayOfALargeBatch(t *testing.T) {
	for size := 7850; size <= 7950; size += 25 {
		disk, opts := vfs.NewCrashableMem(), manualOptions()
		var stalled sync.RWMutex
		opts.FS, opts.MemTableBytes, opts.CacheBytes = stalledFlushFS{disk, &stalled}, 1<<20, 0
		s, records := openPebble(t, "records", opts), sortedBatch(ingestible, 1)
		apply(t, s, records[1])
		noError(t, s.Flush())
		apply(t, s, records[2])
		stalled.Lock()
		apply(t, s, records...) // the replay of this ingestion starts a manifest, so the store does not flush when it opens
		batch := slices.Clone(records[:64])
		slices.Reverse(batch)
		for i := range batch {
			batch[i].Version, batch[i].Value, batch[i].Tombstone = version(2), make([]byte, size), false
		}
		apply(t, s, batch...)
		opts.FS = disk.CrashClone(vfs.CrashCloneCfg{})
		stalled.Unlock()

		s = openPebble(t, "records", opts)
		for range 2 {
			if v, err := s.VersionAt(batch[0].Place, batch[0].Key); err != nil || v != version(2) {
				t.Errorf("values of %d bytes: got version %v, want %v: %v", size, v, version(2), err)
			}
			noError(t, s.RefreshDirectReads())
		}
	}
}
