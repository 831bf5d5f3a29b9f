package evict

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/internal/base/pace"
	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/dataformat/keyspace"
)

// An in-memory store has a limit of its own, --max-memory, which also counts tombstones, replicas and the other
// databases. A cache, which is a database with an allkeys policy, stays below that limit in three ways:
//
//   - Its tombstones are purged early once they take half of the memory that is left for them.
//   - It evicts keys, even below its bound, if the records that cannot be purged exceed evictAt.
//   - Its writes wait while the store is above waitAt. The rest is reserved for the databases that cannot evict.
//
// Only the owner of a key evicts it and purges its tombstone, so a larger server would fill a smaller one with records
// that the smaller one cannot remove. Caches therefore use the smallest limit among the server and its neighbors, which
// include its present and future replicas. A replica that holds more data than the owner can still fill; see
// ReplicasFull.

// The thresholds, in sixteenths of the limit.
const (
	maxTombstones = 4
	evictAt       = 13
	waitAt        = 14
	rejectAt      = 15 // for programs that were admitted without space
)

// maxPurgePause is the longest pause after a purge that has freed nothing.
const maxPurgePause = time.Second

// memory describes an in-memory store with a limit. A nil *memory stands for any other store.
type memory struct {
	store contract.Store
	limit atomic.Int64  // the store's, or less; see approach
	stuck atomic.Int64  // bytes of the tombstones that repeated purges have failed to remove
	wake  chan struct{} // wakes runPurger

	caches  []*database // those with an allkeys policy
	purging sync.Mutex  // concurrent purges would interrupt each other with their elections
}

func newMemory(store contract.Store) *memory {
	if !store.Prompt() || store.Stats().MemoryLimit == 0 {
		return nil
	}
	m := &memory{store: store, wake: make(chan struct{}, 1)}
	m.limit.Store(store.Stats().MemoryLimit)
	return m
}

// approach moves the limit toward a target. It lowers the limit only until the store is halfway between evictAt and
// waitAt. The caches thus shrink over many calls, and their writes do not have to wait for the end of that.
func (m *memory) approach(target int64) {
	floor := m.store.Stats().MemoryBytes * 2 * 16 / (evictAt + waitAt)
	m.limit.Store(max(target, min(m.limit.Load(), floor)))
}

// MemoryLimit returns the limit within which the caches keep an in-memory store, or 0 for any other store.
func (c *Cache) MemoryLimit() int64 {
	if c.memory == nil {
		return 0
	}
	return c.memory.limit.Load()
}

func (m *memory) at(sixteenths int64) int64 { return m.limit.Load() / 16 * sixteenths }

// usage returns the bytes of the values and of the tombstones.
func (m *memory) usage() (values, tombstones int64) {
	s := m.store.Stats()
	return s.MemoryBytes - s.TombstoneBytes, s.TombstoneBytes
}

// above reports whether the store, with some more bytes, exceeds a threshold.
func (m *memory) above(sixteenths, more int64) bool {
	return m != nil && m.store.Stats().MemoryBytes+more > m.at(sixteenths)
}

// filledByValues reports whether writes would have to wait even if all tombstones were purged.
func (m *memory) filledByValues() bool {
	values, _ := m.usage()
	return values > m.at(waitAt)
}

// holdsCache reports whether the store has any value of a cache, including the replicas of other owners' keys.
func (m *memory) holdsCache() bool {
	return slices.ContainsFunc(m.caches, func(d *database) bool { return d.records.Load() > 0 })
}

// filledByOthers reports whether the store is filled by values that no server can evict.
func (m *memory) filledByOthers() bool { return m != nil && m.filledByValues() && !m.holdsCache() }

// excess returns how many bytes the caches should evict for the sake of the store.
func (m *memory) excess() int64 {
	if m == nil {
		return 0
	}
	values, tombstones := m.usage()
	if values+tombstones > m.at(rejectAt) { // evicting tiny values takes more memory until their tombstones are purged
		return values - m.at(evictAt)
	}
	return values + min(m.stuck.Load(), tombstones) - m.at(evictAt)
}

// needsPurge reports whether the tombstones take too much memory.
func (m *memory) needsPurge() bool {
	values, tombstones := m.usage()
	room := max((m.at(waitAt)-values)/2, m.limit.Load()/128)
	return tombstones > min(room, m.at(maxTombstones)) || tombstones > 0 && values+tombstones > m.at(waitAt)
}

// pressed wakes the purger.
func (m *memory) pressed() {
	if m != nil {
		pace.Wake(m.wake)
	}
}

// runPurger purges the tombstones of caches whenever they take too much memory, until ctx ends.
func (c *Cache) runPurger(ctx context.Context) {
	m := c.memory
	for backoff := retryPause; ctx.Err() == nil; {
		if !m.needsPurge() {
			m.stuck.Store(0)
			pace.Pause(ctx, tick, m.wake)
			continue
		}
		if purged := c.purge(ctx); purged > 0 {
			m.stuck.Store(0)
			backoff = retryPause
			continue
		}
		if backoff > tick { // the tombstones belong to other databases or servers, or a replica is down
			_, tombstones := m.usage()
			m.stuck.Store(tombstones)
		}
		pace.Pause(ctx, backoff, nil)
		backoff = min(2*backoff, maxPurgePause)
	}
}

// purge purges tombstones from an in-memory store, and returns their number.
func (c *Cache) purge(ctx context.Context) int {
	c.memory.purging.Lock()
	defer c.memory.purging.Unlock()
	return c.server.Purge(ctx)
}

// ReplicasFull reports that other replicas have had no space for some bytes, and are too full to form a quorum. The
// writes of the caches then wait for one round of relieveReplicas. ReplicasFull does not block.
func (c *Cache) ReplicasFull(bytes int64) {
	if c.memory == nil || c.memory.above(waitAt, 0) { // the caches already wait and shrink for the local store
		return
	}
	total := int64(1)
	for _, d := range c.memory.caches {
		total += max(d.used.Load(), 0)
	}
	for _, d := range c.memory.caches {
		if d.budget.active.Load() {
			share := min(float64(max(d.used.Load(), 0))/float64(total), 1) // an empty cache has nothing to evict
			d.budget.owed.Add(1 + int64(share*float64(bytes)))
			pace.Wake(d.budget.pressure)
		}
	}
}

// relieveReplicas frees the bytes that full replicas have lacked, and some headroom for the next writes.
func (c *Cache) relieveReplicas(ctx context.Context, d *database, owed int64) {
	defer d.budget.owed.Add(-owed)
	used := d.used.Load()
	target := max(used-owed-headroom(used), 0)
	for ; used > target && ctx.Err() == nil; used = d.used.Load() {
		if !c.freeSome(ctx, d, func() int64 { return d.used.Load() - target }) {
			break
		}
	}
	if _, tombstones := c.memory.usage(); tombstones >= minReliefPurge {
		c.purge(ctx)
	}
}

// minReliefPurge is the size of the fewest tombstones that are purged for full replicas. Fewer would free next to
// nothing, and may hold the receipts that the retries of the rejected writes need.
const minReliefPurge = 32 << 10

// Evicts reports whether a record belongs to a cache that keeps the store from filling.
func (c *Cache) Evicts(key, value []byte) bool {
	d := c.chargedTo(key, value)
	active := c.purges && d != nil && d.budget.isCache && d.budget.active.Load()
	return active && !c.disk.staysFull() && !c.memory.filledByOthers()
}

// Caches reports whether a record belongs to a database whose tombstones may be purged early.
func (c *Cache) Caches(key, value []byte) bool {
	d := c.chargedTo(key, value)
	return c.purges && d != nil && d.budget.isCache
}

// Disposable reports whether the tombstone of a key may be purged before --tombstone-grace has passed. Three kinds of
// internal keys do not name their database, and qualify once the server has a cache:
//
//   - Pages and stored replies. A late retry can at most recreate a record that nothing refers to, which is then swept
//     or expires.
//   - Journals. The server keeps those that hold the receipts of other databases.
func (c *Cache) Disposable(key []byte) bool {
	switch keyspace.KindOf(key) {
	case keyspace.Page, keyspace.Reply, keyspace.Journal:
		return c.purges
	}
	return c.Caches(key, nil)
}
