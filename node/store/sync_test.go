package store_test

import (
	"fmt"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/node/store"
)

// A write syncs the log once, even if it needs several commits. A write that changes nothing does not sync.
func TestOneSyncPerWrite(t *testing.T) {
	var syncs atomic.Int64
	opts := store.Manual(store.DefaultPebbleOptions())
	opts.BallastBytes = 0
	opts.FS = errorfs.Wrap(vfs.Default, errorfs.InjectorFunc(func(op errorfs.Op) error {
		isSync := op.Kind == errorfs.OpFileSync || op.Kind == errorfs.OpFileSyncData
		if isSync && filepath.Ext(op.Path) == ".log" {
			syncs.Add(1)
		}
		return nil
	}))
	p := openPebble(t, t.TempDir(), opts)
	for _, n := range []int{1, 300} {
		records := make([]kv.Record, n)
		for i := range records {
			records[i] = put(fmt.Sprint(n, "-", i), "value", 1)
		}
		for _, want := range []int64{1, 0} {
			syncs.Store(0)
			apply(t, p, records...)
			if got := syncs.Load(); got != want {
				t.Errorf("writing %d records took %d syncs, want %d", n, got, want)
			}
		}
	}
}
