package store_test

import (
	"bytes"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/node/store"
)

const salvagedRecords = 10

// refusedStore creates a store that has lost its manifest, and returns its files.
func refusedStore(t *testing.T, dir string) map[string][]byte {
	noError(t, os.WriteFile(filepath.Join(filepath.Dir(dir), "chord.json"), nil, 0o600))
	s := openPebble(t, dir, manualOptions())
	apply(t, s, sampleRecords(salvagedRecords)...)
	noError(t, s.Close())
	markers, err := filepath.Glob(filepath.Join(dir, "marker.manifest.*"))
	noError(t, err, os.Remove(markers[0]))
	return imageOf(t, vfs.Default, dir)
}

func wantSalvaged(t *testing.T, dir string, s store.Salvaged, original map[string][]byte) {
	t.Helper()
	if !maps.EqualFunc(original, imageOf(t, vfs.Default, s.Original), bytes.Equal) || s.Records != salvagedRecords || len(s.Skipped) > 0 {
		t.Errorf("got %+v, want %d records and the unchanged files", s, salvagedRecords)
	}
	wantTree(t, openPebble(t, dir, manualOptions()), salvagedRecords)
}

// A salvage that is interrupted after each of its renames still finishes, and the store never opens in between.
func TestInterruptedSalvage(t *testing.T) {
	dir, crash := filepath.Join(t.TempDir(), "records"), errors.New("crash")
	original := refusedStore(t, dir)
	for attempt := range 100 {
		crashed := attempt == 0
		s, err := store.SalvageWith(dir, func(from, to string) error {
			if crashed {
				return crash
			}
			err := os.Rename(from, to)
			crashed = err == nil
			return err
		})
		if !errors.Is(err, crash) {
			noError(t, err)
			wantSalvaged(t, dir, s, original)
			return
		}
		if _, err := store.OpenPebble(dir, manualOptions()); !errors.Is(err, kv.ErrCorrupt) {
			t.Fatalf("after %d renames, got %v, want kv.ErrCorrupt", attempt, err)
		}
	}
	t.Fatal("the salvage makes no progress")
}

func TestSalvageOnMountPoint(t *testing.T) {
	for name, below := range map[string]string{"data directory": "records", "store": ""} {
		t.Run(name, func(t *testing.T) {
			dir := filepath.Join(smallDisk(t, "256m"), below)
			original := refusedStore(t, dir)
			s, err := store.Salvage(t.Context(), dir, new(atomic.Int64))
			noError(t, err)
			wantSalvaged(t, dir, s, original)
		})
	}
}

// interruptSalvage runs a salvage up to the first rename whose source contains the given text, and returns that rename.
func interruptSalvage(t *testing.T, dir, text string) (source, target string) {
	crash := errors.New("crash")
	_, err := store.SalvageWith(dir, func(from, to string) error {
		if source, target = from, to; strings.Contains(filepath.ToSlash(from), text) {
			return crash
		}
		return os.Rename(from, to)
	})
	if !errors.Is(err, crash) {
		t.Fatalf("got %v, want an interruption", err)
	}
	return source, target
}

// An older release creates a store in a half-swapped directory. The salvage then moves nothing, and its remedy works.
func TestSalvageRefusesMixedStores(t *testing.T) {
	for step, remedy := range map[string]string{"records/synced": "leave its subdirectories", "salvage-incoming/": "salvage-original back"} {
		dir, elsewhere := filepath.Join(t.TempDir(), "records"), filepath.Join(t.TempDir(), "moved")
		refusedStore(t, dir)
		interruptSalvage(t, dir, step)
		noError(t, store.UseWithoutMark(vfs.Default, dir))
		_, err := store.SalvageWith(dir, func(from, _ string) error { return errors.New("moved " + from) })
		if err == nil || !strings.Contains(err.Error(), remedy) {
			t.Fatalf("got %v, want a refusal with %q", err, remedy)
		}
		noError(t, os.Rename(dir, elsewhere))
		if step == "salvage-incoming/" {
			noError(t, os.Rename(filepath.Join(elsewhere, "salvage-original"), dir))
		} else {
			for _, name := range []string{"salvage-original", "salvage-rebuilt"} {
				noError(t, os.CopyFS(filepath.Join(dir, name), os.DirFS(filepath.Join(elsewhere, name))))
			}
		}
		_, err = store.Salvage(t.Context(), dir, new(atomic.Int64))
		noError(t, err)
		wantTree(t, openPebble(t, dir, manualOptions()), salvagedRecords)
	}
}

// A power failure during a rename can leave the file in both directories.
func TestSalvageFinishesHalfARename(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "records")
	original := refusedStore(t, dir)
	noError(t, os.Link(interruptSalvage(t, dir, "records/MANIFEST")))
	noError(t, os.Link(interruptSalvage(t, dir, "salvage-incoming/")))
	s, err := store.Salvage(t.Context(), dir, new(atomic.Int64))
	noError(t, err)
	wantSalvaged(t, dir, s, original)
}

func TestRestoreSkipsSalvageLeftovers(t *testing.T) {
	from, to := t.TempDir(), t.TempDir()
	noError(t, os.WriteFile(filepath.Join(from, "chord.json"), nil, 0o600))
	copied := map[string]bool{"records-corrupt-20260101T000000.000Z": false, "salvage-rebuilt.tmp": false, "salvage-rebuilt": true}
	for name := range copied {
		noError(t, os.MkdirAll(filepath.Join(from, "records", name), 0o700))
	}
	noError(t, store.Restore(t.Context(), from, to, new(atomic.Int64)))
	for name, want := range copied {
		if _, err := os.Stat(filepath.Join(to, "records", name)); (err == nil) != want {
			t.Errorf("%s: got %v, want copied: %v", name, err, want)
		}
	}
}
