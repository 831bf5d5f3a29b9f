package store_test

import (
	"bytes"
	"errors"
	"maps"
	"os"
	"path/filepath"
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
	if !maps.EqualFunc(original, imageOf(t, vfs.Default, s.Original), bytes.Equal) || s.Records != salvagedRecords {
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
