package evict

import (
	"context"
	"errors"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/internal/base/pace"
	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// A cache on disk bounds its tombstones in proportion to the free space. Each constant is a divisor of that space. The
// shares are small, because a purged tombstone occupies the disk until it is compacted.
const (
	purgeShare    = 16 // tombstones are purged early
	throttleShare = 7  // writes run for one tick in each throttlePeriod
	waitShare     = 4  // writes wait
)

// throttlePeriod bounds the wait of a throttled write. Without the throttle, a cache that outpaces its purges would stay
// at waitShare. Each compaction lowers the free space for a while, and writes would then wait until they time out.
const throttlePeriod = maxWait / 2

// A server can purge only the tombstones of the cache keys that it owns. Each constant is a divisor of the number of
// all tombstones, and gives the least number of purgeable ones that justifies a measure.
const (
	worthPurging = 16
	worthWaiting = 8
)

// reclaimTime is how long the writes of a cache wait for a full disk. A store compacts evicted values away when it
// becomes full. If it stays full, other data is the cause, and writes fail with the store's error. Writes wait
// equally long for purges that fail.
const reclaimTime = 30 * time.Second

// disk describes a store on disk. A nil *disk stands for any other store. The store's statistics are too expensive for
// the write path, so they are sampled once per tick.
type disk struct {
	store    contract.Store
	writable time.Time // when sample last found space
	released time.Time // when sample last let writes pass the throttle

	purge, wait, stuck atomic.Bool
	purgeHelps         atomic.Bool // set by runDiskPurger
}

func newDisk(store contract.Store) *disk {
	if store.Prompt() {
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
	stuck := time.Since(d.writable) > reclaimTime
	throttled := exceeds(&stats, throttleShare) && time.Since(d.released) < throttlePeriod
	if !throttled {
		d.released = time.Now()
	}
	d.purge.Store(exceeds(&stats, purgeShare))
	d.stuck.Store(stuck)
	d.wait.Store(!stuck && (full || (throttled || exceeds(&stats, waitShare)) && d.purgeHelps.Load()))
}

// exceeds reports whether the tombstones take more than a share of the free space, which is 0 if it is unknown.
func exceeds(stats *node.StoreStats, share int64) bool {
	return stats.FreeBytes > 0 && stats.TombstoneBytes > stats.FreeBytes/share
}

// needsPurge reports whether the tombstones take too much space.
func (d *disk) needsPurge() bool { return d != nil && d.purge.Load() }

// delaysWrites reports whether the writes of caches must wait for a purge or a compaction.
func (d *disk) delaysWrites() bool { return d != nil && d.wait.Load() }

// staysFull reports whether the disk has been full for longer than reclaimTime.
func (d *disk) staysFull() bool { return d != nil && d.stuck.Load() }

// runDiskPurger is runPurger for a store on disk.
func (c *Cache) runDiskPurger(ctx context.Context) {
	for progress := time.Now(); ctx.Err() == nil; {
		began := time.Now()
		if !c.disk.needsPurge() {
			progress = began
			pace.Pause(ctx, tick, nil) // until the next sample
			continue
		}
		stats := c.disk.store.Stats()
		if !exceeds(&stats, purgeShare) { // The sample predates the last purge, whose success must not count as a failure.
			pace.Pause(ctx, tick, nil)
			continue
		}
		all := stats.Tombstones
		purgeable := c.countPurgeable(ctx, all/worthWaiting)
		c.disk.purgeHelps.Store(purgeable > all/worthWaiting && began.Sub(progress) < reclaimTime)
		purged := 0
		if purgeable > all/worthPurging {
			purged = c.server.Purge(ctx)
		}
		delay := max(maxPurgePause, time.Since(began)) // the attempt may have read every tombstone
		if purged > 0 {
			progress, delay = time.Now(), tick
		}
		pace.Pause(ctx, delay, nil)
	}
}

// countPurgeable counts the tombstones that this server may purge early, and stops once their number exceeds limit. It
// omits journals, because their keys do not show whether they are disposable.
func (c *Cache) countPurgeable(ctx context.Context, limit int64) (n int64) {
	const pageSize = 1024
	arcs := c.server.OwnedArcs()
	for after := (node.Entry{}); n <= limit && ctx.Err() == nil; {
		page, err := c.disk.store.Tombstones(math.MaxUint64, after, pageSize)
		for _, t := range page {
			owns := func(a ring.Arc) bool { return a.Contains(t.Place) }
			if c.Disposable(t.Key) && !node.IsJournal(t.Key) && slices.ContainsFunc(arcs, owns) {
				n++
			}
		}
		if err != nil || len(page) < pageSize {
			break
		}
		after = page[len(page)-1]
	}
	return n
}
