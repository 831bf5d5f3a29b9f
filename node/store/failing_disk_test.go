package store_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

// openWithReadErrors returns a store that has listed its records while each read returned the result of fail. The
// argument of fail is true for one block in the middle of a table.
func openWithReadErrors(t *testing.T, fail func(atBlock bool) error) (*store.Pebble, []kv.Record) {
	t.Helper()
	opts, records := inMemory(manualOptions()), sampleRecords(100)
	opts.CacheBytes = 0 // so that opening the store reads no records
	writeTables(t, opts, records, 1)
	path := tablesOf(t, opts.FS)[0]
	offset := int64(layoutOf(t, opts.FS, path).Data[5].Offset)
	var opened atomic.Bool
	opts.FS = errorfs.Wrap(opts.FS, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind != errorfs.OpFileReadAt || !opened.Load() {
			return nil
		}
		return fail(op.Path == path && op.Offset == offset)
	}))
	s := openPebble(t, "records", opts)
	opened.Store(true)
	_, _ = s.List(ring.FullArc(), kv.Cursor{}, len(records)) // the callers check the effects
	return s, records
}

func errorIf(condition bool, err error) error {
	if condition {
		return err
	}
	return nil
}

func TestBadSectorIsSalvaged(t *testing.T) {
	s, records := openWithReadErrors(t, func(atBlock bool) error { return errorIf(atBlock, syscall.EIO) })
	s.Internal(contract.InModule{}).SetReplicated(func() bool { return true })
	if lost := readAndSalvage(t, s, records); lost == 0 || lost > 8 {
		t.Errorf("%d records are lost, want those of one block", lost)
	}
	wantRepaired(t, s, records)
}

func TestBadSectorWithTheOnlyCopyIsKept(t *testing.T) {
	bad := true
	s, records := openWithReadErrors(t, func(atBlock bool) error { return errorIf(atBlock && bad, syscall.EIO) })
	if err := s.Salvage(); err == nil || !strings.Contains(err.Error(), "chord recover") {
		t.Errorf("got %v, want a refusal with a remedy", err)
	}
	bad = false
	noError(t, s.Salvage())
	for _, r := range records {
		wantRecord(t, s, r)
	}
}

func TestOtherReadErrorsDiscardNothing(t *testing.T) {
	for _, test := range []struct {
		name      string
		err       error
		times     int
		wholeDisk bool
		reported  bool
	}{
		{"transient", syscall.EIO, 2, false, false},
		{"whole disk", syscall.EIO, 1000, true, true},
		{"no I/O error", syscall.ENOMEM, 1000, false, true},
	} {
		t.Run(test.name, func(t *testing.T) {
			left := test.times
			s, records := openWithReadErrors(t, func(atBlock bool) error {
				if left == 0 || !atBlock && !test.wholeDisk {
					return nil
				}
				left--
				return test.err
			})
			inner := s.Internal(contract.InModule{})
			inner.SetReplicated(func() bool { return true })
			noError(t, s.Salvage())
			if got := inner.DiskFailures(); left == test.times || len(s.Lost()) > 0 || errors.Is(got.Err, test.err) != test.reported {
				t.Errorf("after %d failed reads, got the lost ranges %v and the failures %+v", test.times-left, s.Lost(), got)
			}
			left = 0
			wantTree(t, s, len(records))
		})
	}
}

func TestFailingCompactionsBackOffAndAreReported(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		var failing atomic.Bool
		opts, records := inMemory(smallOptions()), sampleRecords(50)
		opts.FS = errorfs.Wrap(opts.FS, errorfs.InjectorFunc(func(op errorfs.Op) error {
			return errorIf(op.Kind == errorfs.OpCreate && failing.Load() && strings.Contains(string(debug.Stack()), "compact1"), syscall.EIO)
		}))
		s := openPebble(t, "records", opts)
		apply(t, s, records...)
		failing.Store(true)
		for range 5 {
			flushOverlapping(t, s, records)
		}
		time.Sleep(2 * time.Second)
		// At most two compactions start after each pause of 250 ms.
		if got := s.Internal(contract.InModule{}).DiskFailures(); got.Count < 3 || got.Count > 18 || !errors.Is(got.Err, syscall.EIO) {
			t.Errorf("got %+v, want 3 to 18 failures with EIO", got)
		}
		failing.Store(false)
		time.Sleep(6 * time.Minute)
		if got := s.Internal(contract.InModule{}).DiskFailures(); got.Count != 0 {
			t.Errorf("got %+v after the disk has recovered", got)
		}
	})
}

// The periodic scrub would take a day to reach the last record.
func TestMismatchHasTheWholeStoreChecked(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		opts, records := inMemory(smallOptions()), ringOrder(2000)
		s := openPebble(t, "records", store.Manual(opts))
		apply(t, s, records...)
		vanished := []kv.Record{records[0], records[len(records)-1]}
		noError(t, s.Recount(), s.DeleteRaw(store.DiskKey(vanished[0].Key)), s.DeleteRaw(store.DiskKey(vanished[1].Key)), s.Close())
		opts.ScrubInterval = 24 * time.Hour
		s = openPebble(t, "records", opts)
		time.Sleep(time.Second)
		if got := s.Lost(); len(got) != 2 {
			t.Errorf("got the lost ranges %v, want two", got)
		}
		for _, r := range vanished {
			if _, _, err := s.GetAt(r.Place, r.Key); !errors.Is(err, kv.ErrCorrupt) {
				t.Errorf("%s: got %v, want kv.ErrCorrupt", r.Key, err)
			}
		}
		wantRepaired(t, s, records)
	})
}

func TestRestartResumesTheCheckOfTheWholeStore(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		opts, records := inMemory(smallOptions()), ringOrder(2000)
		opts.ScrubInterval = 0
		s := openPebble(t, "records", store.Manual(opts))
		apply(t, s, records...)
		noError(t, s.Recount(), s.DeleteRaw(store.DiskKey(records[0].Key)))
		canceled, cancel := context.WithCancel(t.Context())
		cancel()
		if r, _ := s.Scrub(canceled); r.Corrected != 1 { // it ends after the first leaf
			t.Fatalf("got %+v, want one mismatch", r)
		}
		// The first restart finishes the check, so the second one has no reason to look for another vanished record.
		for restart, vanished := range []kv.Record{records[1999], records[1000]} {
			noError(t, s.DeleteRaw(store.DiskKey(vanished.Key)), s.Close())
			s = openPebble(t, "records", opts)
			time.Sleep(time.Second)
			if got := s.Lost(); len(got) != 2 {
				t.Fatalf("after %d restarts, got the lost ranges %v, want two", restart+1, got)
			}
		}
	})
}

func TestFullStoreRemembersMismatch(t *testing.T) {
	disk, opts, vanished := &adjustableDisk{FS: vfs.NewMem()}, manualOptions(), put("key", "value", 1)
	opts.FS, opts.ReserveBytes = disk, 1<<20
	disk.free.Store(1 << 30)
	s := openPebble(t, "records", opts)
	apply(t, s, vanished)
	noError(t, s.DeleteRaw(store.DiskKey(vanished.Key)), s.Close())

	disk.free.Store(1 << 19)
	s = openPebble(t, "records", opts)
	_, err := s.Scrub(t.Context())
	noError(t, err, s.Checkpoint(), s.Close())
	if _, _, err := openPebble(t, "records", opts).GetAt(vanished.Place, vanished.Key); !errors.Is(err, kv.ErrCorrupt) {
		t.Errorf("after a restart, got %v, want kv.ErrCorrupt", err)
	}
}

func TestLostLogsAreReplaced(t *testing.T) {
	needsDeletableOpenFiles(t)
	for name, lose := range map[string]func(path string, current bool) error{
		"all deleted": func(path string, _ bool) error { return os.Remove(path) },
		"older ones deleted": func(path string, current bool) error {
			if current {
				return nil
			}
			return os.Remove(path)
		},
		"current one emptied": func(path string, current bool) error {
			if !current {
				return nil
			}
			return os.Truncate(path, 0)
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir, records := t.TempDir(), sampleRecords(1300)
			s := openPebble(t, dir, manualOptions())
			// The first round finds a closed log with unflushed writes, and the second one logs that await reuse.
			for _, part := range [][]kv.Record{records[:1200], records[1200:]} {
				for batch := range slices.Chunk(part[1:], 100) {
					apply(t, s, batch...)
				}
				logs, err := filepath.Glob(filepath.Join(dir, "*.log"))
				noError(t, err)
				for i, path := range logs {
					noError(t, lose(path, i == len(logs)-1))
				}
				apply(t, s, part[0])
				noError(t, s.CheckFiles())
			}
			flushes := s.Metrics().Flushes
			noError(t, s.CheckFiles())
			if got := s.Metrics().Flushes; got != flushes {
				t.Errorf("%d more flushes although no further log was lost", got-flushes)
			}
			noError(t, s.Abandon())
			wantTree(t, openPebble(t, dir, manualOptions()), len(records))
		})
	}
}

// A compaction can delete a table between the check's listing and its search for the file.
func TestCompactedTableIsNotReportedAsDeleted(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		var checking atomic.Bool
		var s *store.Pebble
		opts, records := inMemory(manualOptions()), sampleRecords(20)
		disk, removed := opts.FS, false
		opts.FS = errorfs.Wrap(disk, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind == errorfs.OpStat && strings.HasSuffix(op.Path, ".sst") && checking.Load() {
				checking.Store(false)
				noError(t, s.Compact())
				time.Sleep(time.Minute)
				removed = !slices.Contains(tablesOf(t, disk), op.Path)
			}
			return nil
		}))
		s = openPebble(t, "records", opts)
		apply(t, s, records...)
		flushOverlapping(t, s, records)
		flushOverlapping(t, s, records)
		checking.Store(true)
		noError(t, s.CheckFiles())
		if got := s.Internal(contract.InModule{}).DeletedTables(); len(got) > 0 || !removed {
			t.Errorf("got the deleted tables %v; the compaction has removed a table: %v", got, removed)
		}
	})
}

func TestDeletedDirectoryIsFatal(t *testing.T) {
	needsDeletableOpenFiles(t)
	for _, pattern := range []string{"", "MANIFEST-*"} {
		raced.Bubble(t, func(t *testing.T) {
			dir, opts, fatal := t.TempDir(), smallOptions(), make(chan error, 1)
			opts.Fatal = func(err error) { fatal <- err }
			s := openPebble(t, dir, opts)
			apply(t, s, put("key", "value", 1))
			synctest.Wait()
			paths, err := filepath.Glob(filepath.Join(dir, pattern))
			noError(t, err)
			gone := paths[len(paths)-1]
			noError(t, os.RemoveAll(gone))
			time.Sleep(3 * time.Second)
			if err := s.Writable(); err == nil || len(fatal) == 0 || !strings.Contains(err.Error(), gone+" was deleted") {
				t.Errorf("got %v, want a fatal error that names %s", err, gone)
			}
		})
	}
}

func needsDeletableOpenFiles(t *testing.T) {
	t.Helper()
	if runtime.GOOS == "windows" {
		t.Skip("Windows does not let another program delete the store's open files")
	}
}
