package tracking

import "github.com/chordkv/chord/ring"

// tag identifies a hash tag in a database. All keys of a single-shard database have the same tag.
type tag struct {
	db  uint8
	end ring.ID // of the tag's key range
}

// tagUse describes the keys that a client has cached in one tag.
type tagUse struct {
	keys  int
	since uint64 // the run from which on there has been at least one
}

// tagOf reports false if a key has no hash tag, or if the ring does not keep the keys of a tag together.
func tagOf(rule ring.Placement, db int, key []byte) (tag, bool) {
	if len(ring.Tag(key)) == len(key) {
		return tag{}, false
	}
	arc, ok := rule.TagArc(key)
	return tag{uint8(db), arc.Through}, ok
}

// countTag records that the client has gained or lost a key. The caller holds Table.mu.
func (c *Client) countTag(e *entry, change int) {
	if !e.tagged {
		return
	}
	if c.tags == nil {
		c.tags = make(map[tag]tagUse)
	}
	use := c.tags[e.tag]
	if use.keys == 0 {
		use.since = c.run
		c.table.bytes += tagBytes
	}
	use.keys += change
	c.tags[e.tag] = use
	if use.keys == 0 {
		delete(c.tags, e.tag)
		c.table.bytes -= tagBytes
	}
}

// Use must be called before a command uses a stored key, and before Track. If the client has cached that key or another
// with its hash tag, the replies of the run must wait for Sync.
//
// Unless strict is set, keys that were first cached in this run do not count, so the reply may overtake their
// invalidations. That is for plain reads: libraries pipeline GET with PTTL, and every cache miss would otherwise wait.
func (c *Client) Use(db int, key []byte, strict bool) {
	if !c.Follows(db) {
		return
	}
	id, tagged := tagOf(c.table.Server.Placement(), db, key)
	c.table.mu.Lock()
	defer c.table.unlock()
	place := id.end
	use, cached := c.tags[id]
	if !tagged {
		e := c.table.entries[string(key)]
		var latest read
		if latest, cached = c.keys[e]; cached {
			place, use.since = e.place, latest.run
		}
	}
	if !cached || use.since == c.run && !strict {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.unsynced == nil {
		c.unsynced = make(map[int][]ring.ID)
	}
	if places := c.unsynced[db]; len(places) == 0 || places[len(places)-1] != place {
		c.unsynced[db] = append(places, place)
	}
}

// NeedsSync reports whether Sync may block.
func (c *Client) NeedsSync() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.unsynced) > 0
}

// Sync sends the invalidations for all acknowledged writes to the keys and hash tags that the run has used. It must be
// called between the execution of commands and their replies, and may wait for about two seconds.
func (c *Client) Sync() {
	c.mu.Lock()
	unsynced := c.unsynced
	c.mu.Unlock()
	for db, places := range unsynced {
		c.table.mu.Lock()
		follower := c.table.databases[db].follower
		c.table.unlock()
		follower.Sync(places)
	}
}
