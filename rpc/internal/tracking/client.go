package tracking

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/chordkv/chord/internal/contract/census"
	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc/internal/follow"
)

// The push messages of RESP3.
const (
	invalidateKey = ">2\r\n$10\r\ninvalidate\r\n*1\r\n$%d\r\n%s\r\n"
	invalidateAll = ">2\r\n$10\r\ninvalidate\r\n_\r\n"
)

// Client is a connection that has tracking on. Only one goroutine at a time may call its methods.
type Client struct {
	table   *Table
	tell    func(messages []byte)
	follows census.Set
	id      uint64 // never 0

	// These fields are protected by Table.mu.
	keys   map[*entry]read // the latest read of each key
	tags   map[tag]tagUse  // of those keys
	peak   int             // the largest size of keys
	unsent []byte

	// Replied must not wait for Table.mu. An event loop calls it while it holds the locks of other connections, and the
	// holder of Table.mu may be writing to those.
	mu       sync.Mutex
	run      uint64            // counts the groups of commands whose replies have been sent
	repeat   []repetition      // the messages about keys of the current run
	replying bool              // between Replying and Replied
	unsynced map[int][]ring.ID // by database: the ring positions that Sync must wait for
}

// NewClient returns a client without keys, which the caller must close. tell sends push messages without blocking. It
// may keep them, but must not modify them.
func (t *Table) NewClient(tell func(messages []byte)) *Client {
	return &Client{table: t, tell: tell, id: rand.Uint64() | 1}
}

// Writer returns the kv.Op.Writer for the writes that must not invalidate this client's keys. Those keys stay tracked.
func (c *Client) Writer() uint64 { return c.id }

// Follows reports whether Track can be called for a database without blocking.
func (c *Client) Follows(db int) bool { return c.follows&census.Database(db) != 0 }

// Follow starts to read the changes of a database. The first call for a database may wait for a second.
func (c *Client) Follow(db int) {
	if !c.Follows(db) {
		c.follows |= census.Database(db)
		c.table.acquire(db).Await()
	}
}

// Track must be called before a stored key is read from a quorum, and calls Follow. reply is the index of the read's
// reply among those of the current run.
func (c *Client) Track(db int, key []byte, reply int) {
	c.Follow(db)
	c.table.mu.Lock()
	defer c.table.unlock()
	c.table.add(c, db, key, reply)
}

// Invalidate removes a stored key from this client's cache, if it is there.
func (c *Client) Invalidate(key []byte) {
	c.table.mu.Lock()
	defer c.table.unlock()
	e := c.table.entries[string(key)]
	if _, holds := c.keys[e]; holds {
		c.invalidate(e)
	}
}

// InvalidateShared is like Invalidate, but also sends the message if this client has not read the key, because the
// connections of a pool may share one cache.
func (c *Client) InvalidateShared(db int, key []byte) {
	c.table.mu.Lock()
	defer c.table.unlock()
	e := c.table.entries[string(key)]
	if _, holds := c.keys[e]; holds {
		c.invalidate(e)
		return
	}
	name := key[len(keyspace.DatabasePrefix(db)):]
	c.enqueue(fmt.Sprintf(invalidateKey, len(name), name))
}

// InvalidateAll empties this client's cache.
func (c *Client) InvalidateAll() {
	c.table.mu.Lock()
	defer c.table.unlock()
	c.invalidateAll()
}

// Untracked invalidates keys that the current run has read without Track. The names have no database prefix. Unless the
// list is complete, Untracked empties the cache.
func (c *Client) Untracked(names [][]byte, complete bool) {
	c.table.mu.Lock()
	defer c.table.unlock()
	if !complete {
		c.forget()
		c.queue(invalidateAll, read{c.run, lastReply})
		return
	}
	for _, name := range names {
		c.queue(fmt.Sprintf(invalidateKey, len(name), name), read{c.run, lastReply})
	}
}

// Close forgets the client's keys, and sends nothing.
func (c *Client) Close() {
	t := c.table
	t.mu.Lock()
	defer t.unlock()
	c.forget()
	for db := range t.databases {
		switch d := &t.databases[db]; {
		case !c.Follows(db):
		case d.users > 1: // a timer for each client would let short connections take unlimited memory
			d.users--
		default:
			time.AfterFunc(follow.Linger, func() { t.release(db) })
		}
	}
}

// The caller of the remaining methods holds Table.mu.

func (c *Client) hold(e *entry, reply int) {
	if c.keys == nil {
		c.keys = make(map[*entry]read)
	}
	c.keys[e] = read{c.run, reply}
	c.peak = max(c.peak, len(c.keys))
}

func (c *Client) invalidate(e *entry) {
	name := e.key[len(keyspace.DatabasePrefix(e.db)):]
	c.queue(fmt.Sprintf(invalidateKey, len(name), name), c.keys[e])
	c.table.removeHolder(e, c)
	delete(c.keys, e)
	if len(c.keys) < c.peak/4 { // otherwise each client could keep a map as large as the whole table
		c.keys, c.peak = maps.Collect(maps.All(c.keys)), len(c.keys)
		c.tags = maps.Collect(maps.All(c.tags))
	}
}

func (c *Client) invalidateAll() {
	if len(c.keys) > 0 {
		latest := c.forget()
		c.queue(invalidateAll, latest)
	}
}

// forget drops all keys, and returns the latest read of any of them.
func (c *Client) forget() (latest read) {
	for e, r := range c.keys {
		c.table.removeHolder(e, c)
		if r.run > latest.run || r.run == latest.run && r.reply > latest.reply {
			latest = r
		}
	}
	c.keys, c.tags, c.peak = nil, nil, 0
	return latest
}

// queue adds a message about keys that a run has read. The message does not wait for the replies of that run, which can
// take seconds, because the client may still hold a value from an earlier one.
func (c *Client) queue(message string, r read) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if r.run == c.run {
		c.repeat = append(c.repeat, repetition{r.reply, message})
		if c.replying {
			return
		}
	}
	c.enqueue(message)
}

// enqueue adds a message that Table.unlock sends.
func (c *Client) enqueue(message string) {
	if len(c.unsent) == 0 {
		c.table.told = append(c.table.told, c)
	}
	c.unsent = append(c.unsent, message...)
}

func (c *Client) send() {
	c.tell(c.unsent)
	c.unsent = nil
}
