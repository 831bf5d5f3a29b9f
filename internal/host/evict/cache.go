package evict

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/chordkv/chord/internal/base/pace"
	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc/chunk"
	"github.com/chordkv/chord/rpc/door"
)

// Server is the server that a Cache belongs to.
type Server interface {
	Placement() ring.Placement
	// OwnedArcs returns the key ranges that the server owns.
	OwnedArcs() []ring.Arc
	// ServeAll executes operations on keys that the server owns; see node.Process.Submit. answer does not block.
	ServeAll(ctx context.Context, ops []node.Op, answer func([]node.Answer))
	// Free deletes the pages or blocks of a value that the operation has deleted.
	Free(ctx context.Context, op node.Op, r node.Result)
	// Expire removes one batch of expired values from the store, and reports whether there may be more.
	Expire() (more bool)
	// Purge purges the oldest tombstones for which [Cache.Disposable] is true, and returns their number.
	Purge(ctx context.Context) int
	// Sweep deletes those of the pages that no collection can refer to; see collection.Sweep.
	Sweep(ctx context.Context, pages *collection.PageSet)
	// Neighbors returns the addresses of the other servers that are adjacent on the ring.
	Neighbors() []string
	// Greet performs a handshake with each address.
	Greet(ctx context.Context, addrs []string) []node.Greeting
	// Upgraded returns an error unless every server of the ring supports eviction.
	Upgraded() error
	// Go runs f concurrently. The server waits for f before it closes its store.
	Go(f func())
}

// Cache enforces the bounds of one server's databases. It implements node.Cache.
type Cache struct {
	server    Server
	store     contract.Store // without the wrapper
	log       zerolog.Logger
	databases []*database
	byNumber  [door.AllDatabases]*database
	peers     agreement
	ownership chan struct{} // signals that the owned key ranges may have changed

	memory *memory
	disk   *disk // nil unless purges is true
	purges bool  // the store has limited space, and a database has an allkeys policy
}

var _ contract.Cache = (*Cache)(nil)

// database is the state of one bounded database.
type database struct {
	Rule
	*index
	budget  budget
	evicted atomic.Int64
	sampled []candidate // the evictor reuses this buffer in every round

	differing atomic.Int64 // neighbors with a different setting
	logged    string       // the state that agreed has logged last
}

// New returns a Cache for the records in a store. The server must access that store only through [Cache.Store].
// Nothing is evicted, delayed or refused until Run is called.
func New(rules Rules, server Server, store contract.Store, log zerolog.Logger) *Cache {
	c := &Cache{server: server, store: store, log: log, ownership: make(chan struct{}, 1), memory: newMemory(store)}
	c.peers.rules, c.peers.limits = make(map[string]Rules), make(map[string]int64)
	onDisk := newDisk(store)
	for _, r := range rules {
		d := &database{Rule: r, index: newIndex(r.Policy)}
		d.budget.used, d.budget.candidates, d.budget.pressure = &d.used, &d.candidates, make(chan struct{}, 1)
		d.budget.memory, d.budget.isCache = c.memory, r.Policy.mayEvict(0)
		if d.budget.isCache {
			c.disk, d.budget.disk = onDisk, onDisk
			c.purges = c.memory != nil || onDisk != nil
			if c.memory != nil {
				c.memory.caches = append(c.memory.caches, d)
			}
		} else {
			d.budget.memory = newMemory(store) // keeps the store's own limit, because a lower one would reject writes
		}
		c.databases, c.byNumber[r.DB] = append(c.databases, d), d
	}
	return c
}

// databaseOf returns the bounded database of a user's key, or nil.
func (c *Cache) databaseOf(key []byte) *database {
	if db := door.DatabaseOf(key); db >= 0 {
		return c.byNumber[db]
	}
	return nil
}

// chargedTo returns the bounded database that a record counts toward, or nil. A page names its collection's key.
func (c *Cache) chargedTo(key, value []byte) *database {
	if _, page := collection.OfPage(key); !page {
		return c.databaseOf(key)
	}
	if key, ok := collection.UserKey(value); ok && len(key) > 0 {
		return c.databaseOf(key)
	}
	return nil
}

// keyOverhead is what each record counts for in addition to its key and value. It is about the size of an index entry,
// so tiny values cannot make the index much larger than the bound.
const keyOverhead = 128

// sizeOf returns what a record counts for. The blocks of a large value are spread over the ring and do not name their
// database, so they count as part of their manifest.
func sizeOf(key, value []byte, manifest bool) int64 {
	size := int64(len(key) + len(value) + keyOverhead)
	if manifest {
		if m, err := chunk.ParseManifest(value); err == nil {
			size += m.Size
		}
	}
	return size
}

// tick is how often a Cache looks for changes that nothing signals.
const tick = 100 * time.Millisecond

// Run enforces the bounds until ctx ends.
func (c *Cache) Run(ctx context.Context) {
	var tasks sync.WaitGroup
	tasks.Go(func() { c.load(ctx) })
	tasks.Go(func() { c.pollPeers(ctx) })
	for _, d := range c.databases {
		tasks.Go(func() { c.runEvictor(ctx, d) })
	}
	if c.disk != nil {
		tasks.Go(func() { c.runDiskPurger(ctx) })
	} else if c.purges {
		tasks.Go(func() { c.runPurger(ctx) })
	}
	for {
		if c.disk != nil {
			c.disk.sample()
		}
		if c.memory != nil && c.purges {
			c.memory.approach(c.peers.smallestLimit(c.store.Stats().MemoryLimit))
		}
		c.adjust()
		if !pace.Pause(ctx, tick, c.ownership) {
			break
		}
	}
	tasks.Wait()
	for _, d := range c.databases {
		d.budget.configure(false, 0)
	}
}

// adjust updates each database's limit to match the key ranges that the server owns and its neighbors' settings.
func (c *Cache) adjust() {
	arcs, neighbors := c.server.OwnedArcs(), c.server.Neighbors()
	for _, d := range c.databases {
		active := c.agreed(d, neighbors)
		if slices.Equal(arcs, d.ownedArcs()) {
			d.budget.configure(active, c.limitOf(d, arcs))
			continue
		}
		// While the index is in transition, the smaller of the two limits would evict keys needlessly.
		limit := c.limitOf(d, arcs)
		d.budget.configure(active, max(limit, d.budget.limit.Load()))
		d.setOwned(arcs)
		d.budget.configure(active, limit)
	}
}

// limitOf returns the part of a database's bound that belongs to the owner of some key ranges.
func (c *Cache) limitOf(d *database, arcs []ring.Arc) int64 {
	if door.SingleShard(d.DB) {
		if c.server.Placement() == ring.BySlot && contains(arcs, door.DatabaseArc(d.DB).Through) {
			return d.Bytes
		}
		return 0
	}
	share := 0.0
	for _, a := range arcs {
		share += a.Share()
	}
	if share >= 1 {
		return d.Bytes
	}
	return int64(share * float64(d.Bytes))
}

// Bound returns the state of a database on this server. It reports false if no bound is being enforced.
func (c *Cache) Bound(db int) (door.Bound, bool) {
	d := c.byNumber[db]
	if d == nil || !d.budget.active.Load() {
		return door.Bound{}, false
	}
	return door.Bound{Bytes: d.Bytes, Policy: string(d.Policy), Share: d.budget.limit.Load(), Used: d.used.Load(), Evicted: d.evicted.Load()}, true
}

func contains(arcs []ring.Arc, place ring.ID) bool {
	return slices.ContainsFunc(arcs, func(a ring.Arc) bool { return a.Contains(place) })
}
