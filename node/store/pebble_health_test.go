package store_test

import (
	"errors"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/node/store"
)

// strainedStore is a store whose sync latency the test controls.
func strainedStore(t *testing.T, takes *atomic.Int64) *store.Pebble {
	t.Helper()
	opts := smallOptions()
	opts.FS = errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if filepath.Ext(op.Path) == ".log" && (op.Kind == errorfs.OpFileSync || op.Kind == errorfs.OpFileSyncData) {
			time.Sleep(time.Duration(takes.Load()))
		}
		return nil
	}))
	p := openPebble(t, "store", opts)
	// Pebble's Close syncs the log while it holds a mutex, and virtual time stops if a goroutine waits for that mutex.
	t.Cleanup(func() { takes.Store(0) })
	return p
}

// A store reports itself as strained while its syncs are slow, and for some time afterward. One slow sync does not
// count, and neither does the latency of a busy machine.
func TestSlowSyncsStrain(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		var takes atomic.Int64
		p := strainedStore(t, &takes)
		version := 0
		write := func(n int, each time.Duration) {
			takes.Store(int64(each))
			for range n {
				version++
				apply(t, p, put("key", "value", version))
			}
		}
		for _, busy := range []time.Duration{0, 200 * time.Millisecond, time.Second, 200 * time.Millisecond} {
			write(1, busy)
			if err := p.Strained(); err != nil {
				t.Errorf("strained by a sync of %v: %v", busy, err)
			}
		}
		write(50, 200*time.Millisecond)
		if err := p.Strained(); err != nil {
			t.Errorf("strained by many syncs of 200ms: %v", err)
		}
		write(3, time.Second)
		err := p.Strained()
		if err == nil || errors.Is(err, kv.ErrStoreFull) || !strings.Contains(err.Error(), "take 1s") {
			t.Errorf("after three syncs of a second: got %v", err)
		}
		write(50, time.Millisecond)
		if p.Strained() == nil {
			t.Error("not strained a moment after the last slow sync: it would be again soon")
		}
		time.Sleep(10 * time.Second) // without a write
		if err := p.Strained(); err != nil {
			t.Errorf("the disk is quick again: %v", err)
		}
	})
}

// A sync that hangs is detected before it returns.
func TestHangingSyncStrains(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		var takes atomic.Int64
		p := strainedStore(t, &takes)
		takes.Store(int64(time.Minute))
		go func() { _, _ = p.Apply([]kv.Record{put("key", "value", 1)}) }()
		time.Sleep(time.Second)
		if err := p.Strained(); err != nil {
			t.Errorf("after a second: %v", err)
		}
		time.Sleep(2 * time.Second)
		if p.Strained() == nil {
			t.Error("not strained by a sync that has been under way for 3s")
		}
		takes.Store(0)
		time.Sleep(2 * time.Minute)
		if err := p.Strained(); err != nil {
			t.Errorf("the disk is quick again: %v", err)
		}
	})
}

// A full store is strained, and reports the same error as for a rejected write.
func TestFullStoreIsStrained(t *testing.T) {
	opts := diskOptions()
	opts.ReserveBytes = 1 << 50
	p := openPebble(t, t.TempDir(), opts)
	if err := p.Strained(); !errors.Is(err, kv.ErrStoreFull) {
		t.Errorf("got %v, want a kv.ErrStoreFull", err)
	}
}
