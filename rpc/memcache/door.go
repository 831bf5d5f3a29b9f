package memcache

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
	"github.com/chordkv/chord/rpc/internal/item"
)

// Config configures a [Door]. The fields Keys and MaxValue are required.
type Config struct {
	Keys       *door.Keys
	Database   int                // the Redis database that holds the keys
	MaxValue   int                // maximum value size in bytes
	MaxConns   int                // connection limit that the stats command reports; 0 means door.DefaultMaxConns
	AllowFlush bool               // allows flush_all, which deletes all keys
	Status     func() node.Status // returns server statistics for the stats command; if nil, they are omitted
	Metrics    *door.Metrics      // if nil, no metrics are recorded
}

// Door is the memcached frontend of one server. It holds the state that the client connections share.
type Door struct {
	cfg      Config
	keys     *door.Keys
	prefix   string // of the database
	commands map[string]served
	counts   counts
	started  time.Time

	mu       sync.Mutex
	sessions map[*session]struct{}
	opened   int64 // sessions so far
}

// served is a text command with what counts it.
type served struct {
	*command
	metric *door.Command
}

// New returns a memcached frontend. To serve clients with it, pass its Session method to a door.Server in the field
// door.Config.Open.
func New(cfg Config) *Door {
	d := &Door{cfg: cfg, keys: cfg.Keys, commands: make(map[string]served), started: time.Now(), sessions: make(map[*session]struct{})}
	d.prefix = door.DatabasePrefix(cfg.Database)
	for _, table := range [][]command{classicCommands, metaCommands, serverCommands} {
		for i := range table {
			d.commands[table[i].name] = served{&table[i], cfg.Metrics.Command(table[i].name)}
		}
	}
	return d
}

// Session returns the session for a new connection.
func (d *Door) Session(c net.Conn) door.Session {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.opened++
	s := &session{door: d, conn: c, visitor: d.keys.Visitor(c), number: d.opened}
	s.latest.Store(time.Now().UnixNano())
	d.sessions[s] = struct{}{}
	return s
}

func (d *Door) forget(s *session) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.sessions, s)
}

// settle ends a request that the ring has answered.
func (d *Door) settle(ctx context.Context, q *request) {
	if q.meta != nil && q.edit == nil && q.err == nil && q.op.Kind == node.OpGet && q.result.Flags&(item.Stale|item.Claimed) == item.Stale {
		q.edit = &item.Edit{Kind: item.Claim}
		d.update(ctx, q)
	}
	if q.err == nil && q.op.Kind == node.OpGet {
		q.err = refused(item.Unreadable(&q.result))
	}
	if q.tally != nil {
		q.tally.count(q.outcome())
	}
	if q.op.Kind == node.OpGet && q.result.Expired() {
		d.counts.expired.Add(1)
	}
	if q.quiet && q.outcome() == failed {
		d.cfg.Metrics.Lost()
	}
}

// counts are what stats tells of the commands of all connections since the start.
type counts struct {
	get, set, cas, delete, incr, decr, touch tally
	flushes, expired                         atomic.Int64
}

func (c *counts) reset() {
	for _, t := range []*tally{&c.get, &c.set, &c.cas, &c.delete, &c.incr, &c.decr, &c.touch} {
		t.hits.Store(0)
		t.misses.Store(0)
		t.others.Store(0)
	}
	c.flushes.Store(0)
	c.expired.Store(0)
}

// tally counts the outcomes of one sort of command.
type tally struct{ hits, misses, others atomic.Int64 }

func (t *tally) total() int64 { return t.hits.Load() + t.misses.Load() + t.others.Load() }

func (t *tally) count(o outcome) {
	switch o {
	case done:
		t.hits.Add(1)
	case missing:
		t.misses.Add(1)
	default:
		t.others.Add(1)
	}
}
