package collection

import (
	"bytes"
	"container/list"
	"sync"
	"time"

	"github.com/chordkv/chord/node"
)

// A collection is busy once busyWrites updates have followed each other within busyGap. Only a busy collection gets a
// log, because each log costs a checkpoint later.
const (
	busyWrites = 2
	busyGap    = 500 // milliseconds

	// cacheIdle is how many milliseconds an unused entry stays. The owner has checkpointed its log by then.
	cacheIdle = 5000
	// cacheEntryBytes is the memory of an entry, besides its key and its collection.
	cacheEntryBytes = 256
)

// Cache keeps the busy large collections of an owner decoded between updates, and lets them log their changes (see
// log.go). The stored head always describes the whole collection, so an entry can be dropped at any time.
//
// [Cache.Open] removes a collection from the cache, and only [Cache.Keep] puts it back. A collection whose update fails
// is therefore never used again. A Cache is safe for concurrent use. Times are Unix milliseconds.
type Cache struct {
	limit int // bytes

	mu      sync.Mutex
	entries map[string]*list.Element
	recent  list.List // of *cached, most recently used first
	bytes   int
}

// cached is what a Cache knows about a key.
type cached struct {
	key        string
	collection *Collection // nil if only the activity is known
	activity   activity
	used       int64
	bytes      int
}

// activity tells whether a collection is busy.
type activity struct {
	writes int   // consecutive updates with short gaps
	last   int64 // when the latest one was made
}

func (a activity) recentWrites(now int64) int {
	if now-a.last > busyGap {
		return 0
	}
	return a.writes
}

// NewCache returns a cache that holds at most limit bytes.
func NewCache(limit int) *Cache {
	return &Cache{limit: limit, entries: make(map[string]*list.Element)}
}

// Open is like the function [Open], but uses the cached collection if value is exactly the head that it stands for. If
// the collection is busy, its [Collection.Value] may return a head with a log. A nil Cache only calls the function.
func (k *Cache) Open(form node.Form, key, value []byte, ring Ring, sizes Sizes, now int64) (*Collection, bool) {
	if k == nil || form == node.Stream || !Large(value) {
		return Open(form, key, value, ring, sizes)
	}
	entry := k.take(key)
	c := entry.collection
	if c != nil && c.form == form && bytes.Equal(c.log.head, value) {
		c.attach(ring, sizes)
		c.onlyRemoved, c.pages.bytes = true, 0
	} else {
		var ok bool
		if c, ok = Open(form, key, value, ring, sizes); !ok {
			return nil, false
		}
	}
	c.activity = entry.activity
	c.log.appends = c.activity.recentWrites(now) >= busyWrites
	c.log.complete = c.log.complete || c.log.appends
	return c, true
}

// attach replaces what a collection uses of the current batch of commands.
func (c *Collection) attach(ring Ring, sizes Sizes) {
	c.ring, c.sizes, c.meter = ring, sizes, nil
	c.pages.ring, c.pages.sizes = ring, sizes
}

func (k *Cache) take(key []byte) cached {
	k.mu.Lock()
	defer k.mu.Unlock()
	if e := k.entries[string(key)]; e != nil {
		return *k.remove(e)
	}
	return cached{}
}

func (k *Cache) remove(e *list.Element) *cached {
	entry := k.recent.Remove(e).(*cached)
	delete(k.entries, entry.key)
	k.bytes -= entry.bytes
	return entry
}

// Keep takes over a collection after its update has committed, or after it was only read. The argument written says
// whether the result of [Collection.Value] was stored. The caller must not use the collection afterward.
func (k *Cache) Keep(c *Collection, written bool, now int64) {
	if k == nil || c.pages == nil || c.form == node.Stream {
		return
	}
	entry := &cached{key: string(c.key), activity: c.activity, used: now, bytes: cacheEntryBytes + len(c.key)}
	if written {
		entry.activity = activity{writes: min(c.activity.recentWrites(now)+1, busyWrites), last: now}
		c.pages.anew, c.pages.began = nil, time.Time{} // the stored head refers to those pages
	}
	if written && c.log.checkpoint != nil && c.log.appends && c.canCache() {
		c.rebase()
	}
	isStored := c.log.checkpoint == nil && c.log.stored == len(c.log.effects)
	if isStored && c.canCache() && c.footprint() < k.limit/2 {
		entry.collection, entry.bytes = c, entry.bytes+c.footprint()
		c.attach(nil, Sizes{})
	} else if entry.activity.recentWrites(now) == 0 {
		return
	}

	k.mu.Lock()
	defer k.mu.Unlock()
	if e := k.entries[entry.key]; e != nil {
		k.remove(e)
	}
	k.entries[entry.key] = k.recent.PushFront(entry)
	k.bytes += entry.bytes
	for e := k.recent.Back(); e != nil && (k.bytes > k.limit || now-e.Value.(*cached).used > cacheIdle); e = k.recent.Back() {
		k.remove(e)
	}
}

// footprint estimates the memory of a large collection. Items also refer to the earlier buffers of the log.
func (c *Collection) footprint() int {
	return c.pages.decoded + len(c.log.head) + 4*cap(c.log.effects)
}

// Checkpoint makes the next [Collection.Value] of c return a head without a log. The collection then counts as idle.
func Checkpoint(c *Collection) { c.log.appends, c.activity = false, activity{} }
