package evict

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/node"
)

// A cache on disk bounds its tombstones in proportion to the free space. Each constant is a divisor of that space. The
// shares are small, because a purged tombstone occupies the disk until it is compacted.
const (
	purgeShare = 16 // tombstones are purged early
	waitShare  = 4  // writes wait
)

// reclaimTime is how long the writes of a cache wait for a full disk. A store compacts evicted values away when it
// becomes full. If it stays full, other data is the cause, and writes fail with the store's error.
const reclaimTime = 30 * time.Second

// disk describes a store on disk. A nil *disk stands for any other store. The store's statistics are too expensive for
// the write path, so they are sampled once per tick.
type disk struct {
	store    node.Store
	writable time.Time // when sample last found space

	purge, wait, stuck atomic.Bool
}

func newDisk(store node.Store) *disk {
	if _, inMemory := store.(node.Prompter); inMemory {
		return nil
	}
	return &disk{store: store, writable: time.Now()}
}

// sample updates the state. It must not be called concurrently.
func (d *disk) sample() {
	stats := d.store.Stats()
	full := errors.Is(d.store.Writable(), node.ErrStoreFull)
	if !full {
		d.writable = time.Now()
	}
	exceeds := func(share int64) bool { // FreeBytes is 0 if the file system does not report it
		return stats.FreeBytes > 0 && stats.TombstoneBytes > stats.FreeBytes/share
	}
	stuck := time.Since(d.writable) > reclaimTime
	d.purge.Store(exceeds(purgeShare))
	d.stuck.Store(stuck)
	d.wait.Store(!stuck && (full || exceeds(waitShare)))
}

// needsPurge reports whether the tombstones take too much space.
func (d *disk) needsPurge() bool { return d != nil && d.purge.Load() }

// delaysWrites reports whether the writes of caches must wait for a purge or a compaction.
func (d *disk) delaysWrites() bool { return d != nil && d.wait.Load() }

// staysFull reports whether the disk has been full for longer than reclaimTime.
func (d *disk) staysFull() bool { return d != nil && d.stuck.Load() }

// runDiskPurger is runPurger for a store on disk.
func (c *Cache) runDiskPurger(ctx context.Context) {
	for ctx.Err() == nil {
		delay := tick // until the next sample
		if c.disk.needsPurge() {
			began := time.Now()
			if purged := c.server.Purge(ctx); purged == 0 { // the attempt may have read every tombstone
				delay = max(maxPurgePause, time.Since(began))
			}
		}
		pause(ctx, delay, nil)
	}
}
