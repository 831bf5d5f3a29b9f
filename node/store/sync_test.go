package store_test

import (
	"fmt"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/chordkv/chord/node/kv"
)

// The more writes wait for a sync, the longer the next sync is delayed, unless the last sync was long ago. A single
// write is hardly delayed.
func TestBusyWritesShareSyncs(t *testing.T) {
	var disk sync.RWMutex // while locked, nothing reaches the log
	opts := smallOptions()
	opts.FS = errorfs.Wrap(vfs.Default, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if filepath.Ext(op.Path) == ".log" {
			disk.RLock()
			defer disk.RUnlock()
		}
		return nil
	}))
	p := openPebble(t, t.TempDir(), opts)
	for _, writes := range []int{1, 100} {
		records := make([]kv.Record, writes)
		for i := range records {
			records[i] = put(fmt.Sprint(writes, "-", i), "value", 1)
		}
		before := p.Stats().Records
		disk.Lock()
		var writing sync.WaitGroup
		writing.Go(func() { apply(t, p, records...) })
		waitFor(t, func() bool { return p.Stats().Records == before+int64(writes) }) // all are committed
		if writes > 1 {
			waitFor(t, func() bool {
				_ = p.SyncPause() // as if a sync began now
				return p.SyncPause() > time.Millisecond
			})
		}
		if pause, most := p.SyncPause(), min(time.Duration(writes)*200*time.Microsecond, 5*time.Millisecond); pause > most {
			t.Errorf("%d writes wait for the disk, and the next sync %v for more, want at most %v", writes, pause, most)
		}
		disk.Unlock()
		writing.Wait()
		if pause := p.SyncPause(); pause != 0 {
			t.Errorf("%d writes are on disk, and the next sync waits %v for more", writes, pause)
		}
	}
}
