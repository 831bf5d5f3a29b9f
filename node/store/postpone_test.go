package store_test

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/node/store"
)

// applySingly writes records one at a time, because a large batch would split its leaves in advance.
func applySingly(t *testing.T, s *store.Pebble, from, to, size int) {
	t.Helper()
	for i := from; i < to; i++ {
		apply(t, s, put(fmt.Sprint("key-", i), strings.Repeat("v", size), 1))
	}
}

// An overloaded store postpones a split only while the leaf has at most 4 MiB and 256 records.
func TestPostponedSplitsHaveALimit(t *testing.T) {
	for name, c := range map[string]struct{ size, most int }{
		"bytes":   {20 << 10, 128}, // the tree counts 32 KiB for each
		"records": {5 << 10, 256},
	} {
		t.Run(name, func(t *testing.T) {
			opts, disk := meteredOptions()
			s := openPebble(t, "records", opts)
			s.Internal(contract.InModule{}).SetOverloaded(func() bool { return true })
			applySingly(t, s, 0, c.most, c.size)
			noError(t, s.Flush())
			disk.read.Store(0)
			noError(t, s.Recount())
			if leaves, read := s.Leaves(), disk.read.Load(); leaves != 1 || read > 0 {
				t.Errorf("at the limit: got %d leaves after reading %d bytes, want 1 and no read", leaves, read)
			}
			applySingly(t, s, c.most, c.most+1, c.size)
			noError(t, s.Recount())
			if leaves := s.Leaves(); leaves != 16 {
				t.Errorf("past the limit: got %d leaves, want 16", leaves)
			}
			wantTree(t, s, c.most+1)
		})
	}
}

// A postponed split happens after the overload, even if the leaf is never written again.
func TestSplitsResumeAfterOverload(t *testing.T) {
	t.Parallel()
	opts := smallOptions()
	opts.FS = vfs.NewMem()
	s := openPebble(t, "records", opts)
	var ended atomic.Bool
	var asked atomic.Int64
	s.Internal(contract.InModule{}).SetOverloaded(func() bool {
		overloaded := !ended.Load()
		asked.Add(1)
		return overloaded
	})
	applySingly(t, s, 0, 33, 20<<10)                     // only the last write makes the leaf crowded
	waitFor(t, func() bool { return asked.Load() >= 2 }) // for the split, and in the first poll
	if leaves := s.Leaves(); leaves != 1 {
		t.Errorf("during the overload: got %d leaves, want 1", leaves)
	}
	ended.Store(true)
	waitFor(t, func() bool { return s.Leaves() == 16 })
	wantTree(t, s, 33)
	applySingly(t, s, 33, 600, 20<<10)
	waitFor(t, func() bool { return s.Leaves() > 16 })
}

// crowdedRecords of crowdedSize make 16 leaves crowded, but keep their splits postponable.
const crowdedRecords, crowdedSize = 800, 16 << 10

// afterOverload returns a Manual store that has postponed the splits of its 16 leaves. Each will take at least splitTime.
func afterOverload(t *testing.T, splitTime time.Duration) *store.Pebble {
	t.Helper()
	const first = 129 // too many for one leaf, because the tree counts 32 KiB for each
	opts, _ := meteredOptions()
	s := openPebble(t, "records", opts)
	s.Internal(contract.InModule{}).SetOverloaded(func() bool { return true })
	applySingly(t, s, 0, first, crowdedSize)
	noError(t, s.Recount())
	applySingly(t, s, first, crowdedRecords, crowdedSize)
	noError(t, s.Recount())
	s.Internal(contract.InModule{}).SetOverloaded(func() bool { time.Sleep(splitTime); return false })
	return s
}

// After an overload, all leaves are crowded. Their splits get pauses, which the requests of writes must not bypass.
func TestPostponedSplitsArePaced(t *testing.T) {
	t.Parallel()
	const splitTime = time.Millisecond
	s := afterOverload(t, splitTime)
	step := s.CatchUp()
	noError(t, last(step())) // finds the leaves
	applySingly(t, s, crowdedRecords, crowdedRecords+20, crowdedSize)
	noError(t, s.Recount())
	if leaves := s.Leaves(); leaves != 16 {
		t.Fatalf("after writes: got %d leaves, want still 16", leaves)
	}
	for range 15 {
		paused, err := step()
		if err != nil || paused < 4*splitTime {
			t.Errorf("a split was followed by a pause of %v (%v)", paused, err)
		}
	}
	noError(t, last(step()), last(step())) // the last leaf, and a search that finds none
	if leaves := s.Leaves(); leaves != 256 || s.Postponing() {
		t.Errorf("got %d leaves, want 256; splits are still postponed: %v", leaves, s.Postponing())
	}
	wantTree(t, s, crowdedRecords+20)
}

// Leaves with corrupt data stay crowded until they are repaired.
func TestCatchingUpEndsDespiteCorruptLeaves(t *testing.T) {
	t.Parallel()
	s := afterOverload(t, 0)
	for i := range crowdedRecords / 10 {
		noError(t, s.SetRaw(store.DiskKey(fmt.Append(nil, "key-", i)), []byte("spoilt")))
	}
	step := s.CatchUp()
	for steps := 0; s.Postponing(); steps++ {
		if steps > 2*(16+1) {
			t.Fatal("the store keeps reading its corrupt leaves")
		}
		noError(t, last(step()))
	}
}

// Writes do not keep waking the store's goroutine for a split that it has postponed.
func TestPostponedSplitIsRequestedOnce(t *testing.T) {
	opts, _ := meteredOptions()
	s, asked := openPebble(t, "records", opts), 0
	s.Internal(contract.InModule{}).SetOverloaded(func() bool { asked++; return true })
	for i := range 50 {
		applySingly(t, s, i, i+1, 20<<10)
		noError(t, s.Recount())
	}
	if asked != 1 {
		t.Errorf("the store has considered the split %d times, want once", asked)
	}
}

// A leaf with corrupt data is recounted after a write, even if its split could wait.
func TestOverloadPostponesNoRepair(t *testing.T) {
	opts, _ := meteredOptions()
	s := openPebble(t, "records", opts)
	s.Internal(contract.InModule{}).SetOverloaded(func() bool { return true })
	applySingly(t, s, 0, 50, 20<<10)
	noError(t, s.Recount(), s.SetRaw(store.DiskKey([]byte("key-3")), []byte("spoilt")), last(s.Scrub(t.Context())))
	applySingly(t, s, 3, 4, 20<<10)
	noError(t, s.Recount())
	if leaves := s.Leaves(); leaves != 16 {
		t.Errorf("got %d leaves, want the 16 of a recount", leaves)
	}
	wantTree(t, s, 50)
}
