package store

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// backlog is a database with compactions to run.
type backlog struct {
	mu      sync.Mutex
	allowed int
	waiting int
	grants  []pebble.CompactionGrantHandle
}

func (b *backlog) GetAllowedWithoutPermission() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.allowed
}

func (b *backlog) GetWaitingCompaction() (bool, pebble.WaitingCompaction) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.waiting > 0, pebble.WaitingCompaction{}
}

func (b *backlog) Schedule(h pebble.CompactionGrantHandle) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.waiting--
	b.grants = append(b.grants, h)
	return true
}

// set changes how many compactions are allowed and how many wait.
func (b *backlog) set(allowed, waiting int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.allowed, b.waiting = allowed, waiting
}

func (b *backlog) granted() []pebble.CompactionGrantHandle {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.grants)
}

func TestCompactionsAreGranted(t *testing.T) {
	b := &backlog{allowed: 1}
	var c compactions
	c.Register(2, b)
	ok, first := c.TrySchedule()
	if !ok {
		t.Fatal("the first compaction is refused")
	}
	if ok, _ := c.TrySchedule(); ok {
		t.Fatal("two compactions run where one is allowed")
	}

	// A waiting compaction starts when the first one ends, and another when the limit rises. A third never starts.
	b.set(1, 1)
	first.Done()
	if n := len(b.granted()); n != 1 {
		t.Fatalf("%d compactions are granted at the end of another, want 1", n)
	}
	b.set(2, 3)
	c.UpdateGetAllowedWithoutPermission()
	for deadline := time.Now().Add(time.Minute); len(b.granted()) < 2; time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("nothing is granted when more is allowed")
		}
	}
	if ok, _ := c.TrySchedule(); ok {
		t.Fatal("three compactions run where two are allowed")
	}

	c.Unregister()
	for _, h := range b.granted() {
		h.Done()
	}
	c.UpdateGetAllowedWithoutPermission()
	if ok, _ := c.TrySchedule(); ok || len(b.granted()) != 2 {
		t.Fatal("a compaction is granted after the end")
	}
}

// Whenever tables accumulate, they are compacted without a timer or a further write.
func TestCompactionsKeepUp(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		opts := DefaultPebbleOptions()
		opts.FS, opts.Sync, opts.MemTableBytes, opts.BallastBytes = vfs.NewMem(), SyncNever, 256<<10, 0
		p := must(OpenPebble("records", opts))
		defer p.Close()
		for round := range int64(3) {
			for table := range 8 {
				batch := make([]kv.Record, 100)
				for i := range batch {
					key := fmt.Append(nil, round, table, i)
					batch[i] = kv.Record{Place: ring.Hash(key), Key: key, Value: make([]byte, 100), Version: kv.Version{Time: 1, Origin: 1}}
				}
				must(p.Apply(batch))
				must(0, p.db.Flush())
			}
			synctest.Wait()
			if m := p.db.Metrics(); m.Compact.Count <= round || m.Compact.NumInProgress > 0 || m.Levels[0].Sublevels >= 2 {
				t.Fatalf("round %d: %d compactions, %d in progress, %d sublevels", round, m.Compact.Count, m.Compact.NumInProgress, m.Levels[0].Sublevels)
			}
		}
	})
}
