package store_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/internal/testutil/spoil"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/node/store"
)

// failingDisk fails one change of a log, a manifest, a marker or their directory.
type failingDisk struct {
	dir     string
	lasting bool         // all later changes of any file fail too
	left    atomic.Int64 // the number of those changes that still succeed
	failed  atomic.Pointer[string]
}

func (d *failingDisk) inject(op errorfs.Op) error {
	if op.Kind.ReadOrWrite() == errorfs.OpIsRead && op.Kind != errorfs.OpFileStat {
		return nil
	}
	if d.failed.Load() != nil {
		return errorIf(d.lasting && op.Kind != errorfs.OpFileStat, syscall.EROFS)
	}
	name := path.Base(op.Path)
	inStore := path.Dir(op.Path) == d.dir && (strings.HasSuffix(name, ".log") || strings.HasPrefix(name, "MANIFEST-") || strings.HasPrefix(name, "marker."))
	harmless := op.Kind == errorfs.OpRemove || op.Kind == errorfs.OpFileWriteAt || op.Kind == errorfs.OpFilePreallocate
	if !inStore && op.Path != d.dir || harmless || d.left.Add(-1) != -1 {
		return nil
	}
	d.failed.Store(&name)
	return syscall.EROFS
}

// Whichever change of a vital file fails, the process survives. The store reports the cause and closes, and it has
// acknowledged only what its next start finds, even after a power cut.
func TestFailedChangeOfAnyVitalFile(t *testing.T) {
	tally := make(spoil.Tally)
	stride := testtier.Pick[int64](41, 1)
	for at, ended := int64(*damageSeed)%stride, false; !ended; at += stride {
		for _, lasting := range []bool{false, true} {
			raced.Bubble(t, func(t *testing.T) {
				disk, fault := newCutDisk(), &failingDisk{dir: "records", lasting: lasting}
				fault.left.Store(at)
				acknowledged, stage, err := runUntilFailure(t, errorfs.Wrap(disk, errorfs.InjectorFunc(fault.inject)))
				file := fault.failed.Load()
				if ended = file == nil; ended {
					noError(t, err)
					return
				}
				tally.Add(*file, stage)
				if err != nil && !errors.Is(err, syscall.EROFS) {
					t.Errorf("change %d, of %s, has failed, but the error is: %v", at, *file, err)
				}
				for _, kept := range []int{0, 100} {
					left := disk.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: kept, RNG: rand.New(rand.NewPCG(1, 1))})
					if err := (cutResult{disk: left, acknowledged: acknowledged}).check(store.SyncAlways, false); err != nil {
						t.Fatalf("change %d, of %s, has failed (lasting: %v): %v", at, *file, lasting, err)
					}
				}
			})
		}
	}
	t.Log(tally)
}

// runUntilFailure creates a store, and writes enough for several logs and manifests, and for an ingestion. It returns
// the first error, and the stage that has reported it.
func runUntilFailure(t *testing.T, disk vfs.FS) (acknowledged map[string]kv.Version, stage string, err error) {
	opts, fatal := store.WithSmallManifests(manualOptions()), make(chan error, 1)
	opts.FS, opts.MemTableBytes = disk, 64<<10
	opts.Fatal = func(err error) { fatal <- err }
	s, err := store.OpenPebble("records", opts)
	if err != nil {
		return nil, "open", err
	}
	sampler := cutSampler{acknowledged: make(map[string]kv.Version)}
	var writers sync.WaitGroup
	var rejected atomic.Bool
	for writer := range uint64(2) {
		writers.Go(func() {
			w := workload{rng: rand.New(rand.NewPCG(writer, 0))}
			for i := range 12 {
				batch := []kv.Record{w.record(fmt.Sprint(writer, "-", i), 15_000)}
				if writer == 0 && i == 6 {
					batch = w.ingestible()
				}
				if _, err := s.Apply(batch); err == nil {
					sampler.acknowledge(batch)
				} else {
					rejected.Store(true)
				}
			}
		})
	}
	writers.Wait()
	err = s.Close()
	switch {
	case len(fatal) > 0:
		return sampler.acknowledged, "Fatal", <-fatal
	case err != nil:
		return sampler.acknowledged, "close", err
	case rejected.Load():
		t.Error("a write has failed, but the store has reported no fatal error")
	}
	return sampler.acknowledged, "harmless", nil
}

// A promise and a backup are not acknowledged either.
func TestFailedSyncFailsItsCaller(t *testing.T) {
	for name, call := range map[string]func(*store.Pebble) error{
		"birth":   func(s *store.Pebble) error { return s.SetBirth(7) },
		"promise": func(s *store.Pebble) error { return s.SetDeeds(nil, []kv.Promise{{}}) },
		"backup":  func(s *store.Pebble) error { return s.CopyTo("backup") },
	} {
		opts, fault := manualOptions(), &failingDisk{dir: "records"}
		fault.left.Store(-1)
		opts.FS, opts.Fatal = errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(fault.inject)), func(error) {}
		s := openPebble(t, "records", opts)
		fault.left.Store(0)
		if err := call(s); !errors.Is(err, syscall.EROFS) {
			t.Errorf("%s: got %v, want the disk's error", name, err)
		}
	}
}

// The store needs a new log before its periodic check has noticed the deletion.
func TestNewLogInDeletedDirectory(t *testing.T) {
	needsDeletableOpenFiles(t)
	dir, opts, fatal := t.TempDir(), manualOptions(), make(chan error, 1)
	opts.Fatal = func(err error) { fatal <- err }
	s := openPebble(t, dir, opts)
	noError(t, os.RemoveAll(dir))
	_, err := s.Apply([]kv.Record{put("key", strings.Repeat("v", int(opts.MemTableBytes)), 1)})
	if !errors.Is(err, kv.ErrStore) || len(fatal) == 0 || !strings.Contains(err.Error(), dir+" was deleted") {
		t.Errorf("got %v, want a fatal error that names %s", err, dir)
	}
}

// Pebble would retry the flush of the replayed log forever.
func TestOpenFailsIfNoTableCanBeWritten(t *testing.T) {
	opts := inMemory(manualOptions())
	s := openPebble(t, "records", opts)
	apply(t, s, put("key", "value", 1))
	noError(t, s.Abandon())
	failing := opts
	failing.FS = errorfs.Wrap(opts.FS, errorfs.InjectorFunc(func(op errorfs.Op) error {
		return errorIf(op.Kind == errorfs.OpCreate && strings.HasSuffix(op.Path, ".sst"), syscall.ENOSPC)
	}))
	if _, err := store.OpenPebble("records", failing); !errors.Is(err, kv.ErrStoreFull) {
		t.Errorf("got %v, want kv.ErrStoreFull", err)
	}
	wantRecord(t, openPebble(t, "records", opts), put("key", "value", 1))
}

func TestSalvageOntoFailingDisk(t *testing.T) {
	opts := inMemory(manualOptions())
	s := openPebble(t, "records", opts)
	apply(t, s, put("key", "value", 1))
	noError(t, s.Abandon())
	files := imageOf(t, opts.FS, "records")
	for at := int64(0); ; at += testtier.Pick[int64](7, 1) {
		fault, disk := &failingDisk{dir: "rebuilt", lasting: true}, files.disk(t)
		fault.left.Store(at)
		_, err := store.Rebuild(errorfs.Wrap(disk, errorfs.InjectorFunc(fault.inject)), "records", "rebuilt")
		if fault.failed.Load() == nil {
			noError(t, err)
			return
		}
		if !errors.Is(err, syscall.EROFS) {
			t.Errorf("change %d has failed, but got %v", at, err)
		}
	}
}
