package evict

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

// smallDisk reports the statistics of a store on a disk that has room for 1,000 tombstones.
type smallDisk struct {
	node.Store
	full atomic.Bool
}

func (d *smallDisk) Stats() node.StoreStats {
	stats := d.Store.Stats()
	stats.TombstoneBytes, stats.FreeBytes = 100*stats.Tombstones, 100*(1000-stats.Tombstones)
	return stats
}

func (d *smallDisk) Writable() error {
	if d.full.Load() {
		return node.ErrStoreFull
	}
	return nil
}

// A cache on disk purges its tombstones early. If it cannot, its writes wait, and those of other databases do not.
func TestTombstonesOnDiskAreBounded(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		records := &smallDisk{Store: store.NewMemory()}
		s := start(t, "1=1MiB,2=1MiB,noeviction", records)
		s.fill(1, 0, 1500)
		s.change(func() { s.replicaDown = true })
		var err error
		for i := 0; err == nil && i < 1000; i++ {
			err = s.do(put(1, i, 8000))
		}
		if n := records.Stats().Tombstones; !errors.Is(err, errTooSlow) || n > 400 {
			t.Errorf("with %d tombstones: got %v, want %v", n, err, errTooSlow)
		}
		s.fill(2, 0, 10)
		s.change(func() { s.replicaDown = false })
		s.fill(1, 0, 500)
	})
}

// A cache whose purges lag slows its writes down well before it has to stop them, and none of them times out.
func TestLaggingPurgesThrottleWrites(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		s := start(t, "1=1MiB", &smallDisk{Store: store.NewMemory()})
		s.change(func() { s.replicaDown = true })
		for i := range 160 {
			if err := s.do(node.Op{Kind: node.OpDelete, Key: keyOf(1, i)}); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(2 * time.Second)
		writes := 0
		for began := time.Now(); time.Since(began) < 100*tick; writes++ {
			if err := s.do(put(1, 0, 1)); err != nil {
				t.Fatal(err)
			}
			time.Sleep(tick)
		}
		if writes < 10 || writes > 40 {
			t.Errorf("%d writes in 100 ticks, want 10 to 40", writes)
		}
	})
}

// A cache waits for a full disk to be compacted. If the disk stays full, the cache leaves its writes to the store,
// and does not let them use the reserve.
func TestCacheWaitsForFullDisk(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		records := &smallDisk{Store: store.NewMemory()}
		s := start(t, "1=1MiB", records)
		s.change(func() { records.full.Store(true) })
		if err := s.do(put(1, 0, 1)); !errors.Is(err, errTooSlow) || !s.Evicts(keyOf(1, 0), nil) {
			t.Errorf("at first: got %v, want %v and the use of the reserve", err, errTooSlow)
		}
		time.Sleep(reclaimTime)
		if err := s.do(put(1, 0, 1)); err != nil || s.Evicts(keyOf(1, 0), nil) {
			t.Errorf("later: got %v, want admission without the use of the reserve", err)
		}
	})
}

// withTombstones returns a disk that is half full of the tombstones of one database.
func withTombstones(t *testing.T, db int) *smallDisk {
	d := &smallDisk{Store: store.NewMemory()}
	for i := range 500 {
		key := keyOf(db, i)
		r := node.Record{Place: ring.BySlot.Of(key), Key: key, Tombstone: true, Version: node.Version{Time: 1}}
		if _, err := d.Apply([]node.Record{r}); err != nil {
			t.Fatal(err)
		}
	}
	return d
}

// The tombstones of another database neither delay the writes of a cache nor cause purges.
func TestForeignTombstonesOnDisk(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		records := withTombstones(t, 2)
		s := start(t, "1=1MiB", records)
		time.Sleep(time.Second)
		err := s.do(put(1, 0, 1), node.Op{Kind: node.OpDelete, Key: keyOf(1, 1)})
		time.Sleep(time.Minute)
		if n := records.Stats().Tombstones; err != nil || n != 501 {
			t.Errorf("got %v and %d tombstones, want no error and 501", err, n)
		}
	})
}

// Writes stop waiting for purges that keep failing.
func TestFailingPurgesOnDisk(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		s := start(t, "1=1MiB", &smallDisk{Store: store.NewMemory()})
		s.change(func() { s.replicaDown = true })
		for i := range 500 {
			if err := s.do(node.Op{Kind: node.OpDelete, Key: keyOf(1, i)}); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(reclaimTime)
		if err := s.do(put(1, 0, 1)); err != nil {
			t.Error(err)
		}
	})
}
