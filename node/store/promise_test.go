package store_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

// promise returns a promise for the n-th ballot, whose key range ends at the given position.
func promise(through byte, n int) kv.Promise {
	t := kv.Ballot{Epoch: uint64(n), Owner: ring.ID{through}}
	member := func(i int) kv.Member {
		return kv.Member{Process: ring.ID{byte(i)}, Birth: uint64(i), Addr: fmt.Sprintf("10.0.0.%d:7400", i)}
	}
	d := kv.Promise{Arc: ring.Arc{After: ring.ID{through - 1}, Through: ring.ID{through}}, Promised: t, Settled: t, Group: []kv.Member{member(1), member(n)}}
	if n%2 == 0 {
		d.Before, d.Filled = []kv.Member{member(3)}, t
	}
	return d
}

func wantPromises(t *testing.T, s kv.Store, birth uint64, want ...kv.Promise) {
	t.Helper()
	got, err := s.Deeds()
	if err != nil || s.Birth() != birth || len(got) != len(want) || len(want) > 0 && !reflect.DeepEqual(got, want) {
		t.Fatalf("got birth %d and %+v, %v, want %d and %+v", s.Birth(), got, err, birth, want)
	}
}

func TestPromises(t *testing.T) {
	stores(t, func(t *testing.T, s kv.Store) {
		wantPromises(t, s, 0)
		err := errors.Join(s.SetBirth(5), s.SetDeeds(nil, []kv.Promise{promise(9, 1), promise(3, 2), promise(7, 3)}))
		if err != nil {
			t.Fatal(err)
		}
		wantPromises(t, s, 5, promise(3, 2), promise(7, 3), promise(9, 1))
		// A promise that is deleted and set in the same call is kept. Deleting a missing promise is not an error.
		if err := s.SetDeeds([]ring.ID{{9}, {7}, {1}}, []kv.Promise{promise(7, 4), promise(3, 5)}); err != nil {
			t.Fatal(err)
		}
		wantPromises(t, s, 5, promise(3, 5), promise(7, 4))
		if n := s.Stats().Records; n != 0 {
			t.Errorf("%d records", n)
		}
		if err := s.SetBirth(6); err != nil {
			t.Fatal(err)
		}
		wantPromises(t, s, 6)
	})
}

// A stored promise survives a power failure, even if records do not. Each call of SetDeeds is atomic.
func TestPromisesSurviveAPowerCut(t *testing.T) {
	for seed := range testtier.Pick[uint64](10, 30) {
		rng := rand.New(rand.NewPCG(seed, 0))
		opts, disk := smallOptions(), newCutDisk()
		opts.FS, opts.Sync = disk, []store.SyncMode{store.SyncAlways, store.SyncNever}[seed%2]
		s := openPebble(t, "records", opts)
		if err := s.SetBirth(7); err != nil {
			t.Fatal(err)
		}
		var confirmed atomic.Int64
		var stopped atomic.Bool
		var writer sync.WaitGroup
		writer.Go(func() {
			for n := 1; !stopped.Load(); n++ { // two promises of one ballot, at positions that change
				at := byte(n%50) * 4
				err := s.SetDeeds([]ring.ID{{at + 1}, {at + 2}}, []kv.Promise{promise(at+5, n), promise(at+6, n)})
				if err != nil {
					panic(err)
				}
				confirmed.Store(int64(n))
			}
		})
		for enough := 1 + rng.Int64N(100); confirmed.Load() < enough; {
			apply(t, s, put("key", "value", int(confirmed.Load())))
		}
		floor := int(confirmed.Load())
		opts.FS = disk.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: rng.IntN(2) * 50, RNG: rng})
		stopped.Store(true)
		writer.Wait()
		after := openPebble(t, "records", opts)
		promises, err := after.Deeds()
		if err != nil || len(promises)%2 != 0 || after.Birth() != 7 {
			t.Fatalf("seed %d: birth %d, %d promises, %v", seed, after.Birth(), len(promises), err)
		}
		newest := uint64(0)
		for i := 0; i < len(promises); i += 2 {
			if a, b := promises[i], promises[i+1]; a.Promised.Epoch != b.Promised.Epoch {
				t.Fatalf("seed %d: half of a change: %+v and %+v", seed, a, b)
			}
			newest = max(newest, promises[i].Promised.Epoch)
		}
		if newest < uint64(floor) {
			t.Fatalf("seed %d: the newest promise is of title %d, but %d was confirmed", seed, newest, floor)
		}
	}
}

// A store that was restored from a backup or a data directory has the records but no promises. The original keeps both.
func TestCopiesAreBornAnew(t *testing.T) {
	path := t.TempDir()
	d := openDir(t, filepath.Join(path, "data"), dirOptions())
	s := openPebble(t, d.RecordsPath(), smallOptions())
	apply(t, s, put("key", "value", 1))
	moved := promise(1, 1)
	moved.Group = []kv.Member{{Process: slices.MinFunc(d.Identity().Nodes(), ring.ID.Compare), Birth: 8, Addr: "here"}}
	if err := errors.Join(s.SetBirth(8), s.SetDeeds(nil, []kv.Promise{moved})); err != nil {
		t.Fatal(err)
	}
	backup := filepath.Join(path, "backup")
	if err := d.Backup(s, backup, start); err != nil {
		t.Fatal(err)
	}
	closeDir(t, d)
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	var copied atomic.Int64
	for _, from := range []string{backup, filepath.Join(path, "data")} {
		to := filepath.Join(path, "restored from "+filepath.Base(from))
		if err := store.Restore(context.Background(), from, to, &copied); err != nil {
			t.Fatal(err)
		}
		if err := os.CopyFS(to+" by hand", os.DirFS(to)); err != nil {
			t.Fatal(err)
		}
		for _, to := range []string{to, to + " by hand"} {
			s := openPebble(t, filepath.Join(to, "records"), smallOptions())
			if err := s.Close(); err != nil { // before the server has found its ring
				t.Fatal(err)
			}
			s = openPebble(t, filepath.Join(to, "records"), smallOptions())
			wantPromises(t, s, 0)
			if addr := s.WasAt(d.Identity()); addr != "here" {
				t.Errorf("the process was at %q, want that it was here", addr)
			}
			if r, ok := get(t, s, "key"); !ok || string(r.Value) != "value" {
				t.Errorf("got %+v, %v", r, ok)
			}
			if err := errors.Join(s.SetBirth(9), s.SetDeeds(nil, []kv.Promise{promise(2, 2)}), s.Close()); err != nil {
				t.Fatal(err)
			}
			wantPromises(t, openPebble(t, filepath.Join(to, "records"), smallOptions()), 9, promise(2, 2))
		}
	}
	wantPromises(t, openPebble(t, filepath.Join(path, "data", "records"), smallOptions()), 8, moved)
}

// If the promises are corrupt, the store discards them and resets its birth. Promises that are stored afterward are
// durable.
func TestCorruptPromises(t *testing.T) {
	dir := t.TempDir()
	s := openPebble(t, dir, smallOptions())
	apply(t, s, put("key", "value", 1))
	if err := errors.Join(s.SetBirth(8), s.SetDeeds(nil, []kv.Promise{promise(1, 1), promise(2, 2)})); err != nil {
		t.Fatal(err)
	}
	raw, err := s.Raw(store.PromiseKey(ring.ID{2}))
	if err != nil {
		t.Fatal(err)
	}
	spoilt := slices.Clone(raw)
	spoilt[len(spoilt)/2] ^= 1
	if err := errors.Join(s.SetRaw(store.PromiseKey(ring.ID{2}), spoilt), s.Close()); err != nil {
		t.Fatal(err)
	}
	s = openPebble(t, dir, smallOptions())
	wantPromises(t, s, 0)
	if err := errors.Join(s.SetBirth(9), s.SetDeeds(nil, []kv.Promise{promise(3, 3)}), s.Close()); err != nil {
		t.Fatal(err)
	}
	wantPromises(t, openPebble(t, dir, smallOptions()), 9, promise(3, 3))
}

// If the promises become corrupt on disk while the store is running, the store rewrites them from memory.
func TestPromisesCorruptedWhileOpen(t *testing.T) {
	disk, opts := newCutDisk(), manualOptions()
	opts.FS, opts.CacheBytes = disk, 0
	s := openPebble(t, "records", opts)
	var promises []kv.Promise
	rng := rand.New(rand.NewPCG(1, 1))
	for i := range 2000 {
		d := promise(1, 4)
		d.Arc.Through = ring.ID{byte(i >> 8), byte(i)}
		for m := range d.Group {
			d.Group[m].Birth = rng.Uint64()
		}
		d.Settled.Epoch, d.Promised.Epoch = rng.Uint64(), rng.Uint64()
		promises = append(promises, d)
	}
	if err := errors.Join(s.SetBirth(8), s.SetDeeds(nil, promises), s.Compact()); err != nil {
		t.Fatal(err)
	}
	spoilTables(t, disk, 50_000)
	if err := s.SetDeeds(nil, promises[:1]); err != nil { // otherwise there is nothing to compact
		t.Fatal(err)
	}
	salvageAfterCompaction(t, s)
	wantPromises(t, s, 8, promises...)
	opts.FS = disk.CrashClone(vfs.CrashCloneCfg{})
	wantPromises(t, openPebble(t, "records", opts), 8, promises...)
}
