package tracking

import (
	"cmp"
	"slices"
	"sync"

	"github.com/chordkv/chord/internal/contract/feed"
	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc/internal/follow"
)

const (
	defaultMaxBytes = 64 << 20
	entryBytes      = 176 // the memory of a key besides its name
	holderBytes     = 80  // the memory for each client that has cached a key
	tagBytes        = 96  // the memory for each hash tag in which a client has cached keys
)

// Table holds the tracked keys of a server's clients. It is safe for concurrent use.
type Table struct {
	Server   *follow.Server
	MaxBytes int // above it, random keys are invalidated; 0 means 64 MiB

	mu        sync.Mutex
	entries   map[string]*entry
	bytes     int
	databases [keyspace.AllDatabases]database
	told      []*Client // have messages that unlock must send
}

// database is the feed of one database.
type database struct {
	follower *follow.Follower // nil without users
	users    int
}

// entry is a key that at least one client has cached.
type entry struct {
	key     string // with the prefix of its database
	db      int
	place   ring.ID
	tagged  bool
	tag     tag
	holders []*Client
}

// acquire returns the feed of a database, which runs until release has been called as often.
func (t *Table) acquire(db int) *follow.Follower {
	t.mu.Lock()
	defer t.unlock()
	d := &t.databases[db]
	if d.users++; d.users == 1 {
		d.follower = t.Server.Follow(follow.Subject(db), follow.Handler{Changes: t.changed, Lost: func(arcs []ring.Arc) { t.lost(db, arcs) }})
	}
	return d.follower
}

func (t *Table) release(db int) {
	t.mu.Lock()
	defer t.unlock()
	d := &t.databases[db]
	if d.users--; d.users == 0 {
		d.follower.Stop()
		d.follower = nil
	}
}

// unlock sends each client's new messages in one write, and releases the lock.
func (t *Table) unlock() {
	for _, c := range t.told {
		c.send()
	}
	t.told = nil
	if len(t.entries) == 0 {
		t.entries = nil // a map never shrinks
	}
	t.mu.Unlock()
}

func (t *Table) changed(changes []feed.Change) {
	t.mu.Lock()
	defer t.unlock()
	for _, c := range changes {
		if e := t.entries[string(c.Key)]; e != nil {
			for i := len(e.holders) - 1; i >= 0; i-- { // backward, because an invalidation removes its holder
				if holder := e.holders[i]; holder.id != c.Writer {
					holder.invalidate(e)
				}
			}
		}
	}
}

// lost empties the caches that hold a key of the ranges. A list of those keys could exceed a client's backlog.
func (t *Table) lost(db int, arcs []ring.Arc) {
	t.mu.Lock()
	defer t.unlock()
	for _, e := range t.entries {
		if e.db != db || !slices.ContainsFunc(arcs, func(a ring.Arc) bool { return a.Contains(e.place) }) {
			continue
		}
		for len(e.holders) > 0 {
			e.holders[0].invalidateAll()
		}
	}
}

// The caller of the remaining methods holds the lock.

// add records that a client is about to read a key.
func (t *Table) add(c *Client, db int, key []byte, reply int) {
	follower := t.databases[db].follower
	e, rule := t.entries[string(key)], t.Server.Placement()
	if e == nil {
		if t.entries == nil {
			t.entries = make(map[string]*entry)
		}
		e = &entry{key: string(key), db: db}
		if rule != ring.Unplaced {
			e.place = rule.Of(key)
		}
		e.tag, e.tagged = tagOf(rule, db, key)
		t.entries[e.key] = e
		t.bytes += entryBytes + len(key)
	}
	if _, holds := c.keys[e]; !holds {
		e.holders = append(e.holders, c)
		t.bytes += holderBytes
		c.countTag(e, 1)
	}
	c.hold(e, reply)
	if rule == ring.Unplaced || !follower.Covers(e.place) {
		t.invalidate(e)
	}
	for t.bytes > cmp.Or(t.MaxBytes, defaultMaxBytes) {
		for _, random := range t.entries {
			t.invalidate(random)
			break
		}
	}
}

// invalidate removes a key from all caches.
func (t *Table) invalidate(e *entry) {
	for len(e.holders) > 0 {
		e.holders[0].invalidate(e)
	}
}

// removeHolder undoes the table's part of add.
func (t *Table) removeHolder(e *entry, c *Client) {
	i, last := slices.Index(e.holders, c), len(e.holders)-1
	e.holders[i] = e.holders[last]
	e.holders = slices.Delete(e.holders, last, last+1)
	t.bytes -= holderBytes
	c.countTag(e, -1)
	switch {
	case last == 0:
		delete(t.entries, e.key)
		t.bytes -= entryBytes + len(e.key)
	case last < cap(e.holders)/4:
		e.holders = slices.Clone(e.holders)
	}
}
