package resp

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/rpc/channels"
)

// clients are the connections that are open.
type clients struct {
	mu   sync.Mutex
	byID map[int64]*client
	last int64 // the latest ID, which is also the total number of connections
}

// client is the part of a connection's state that other connections can see.
type client struct {
	id     int64
	conn   net.Conn
	since  time.Time
	active atomic.Int64 // when it last sent something, in milliseconds since 1970
	cmd    atomic.Pointer[command]

	inMulti atomic.Int32 // 1 more than the number of queued commands, or 0 outside MULTI

	standalone bool // it is on the stand-alone port

	mu sync.Mutex
	details
}

// details holds what a client has reported about itself.
type details struct {
	name, driver, version string
	who                   string // has logged in
	db                    uint8  // as the client knows it
	protocol              uint8
	blocked, tracks       bool
	topics                [channels.Shard + 1]int32 // the number of subscriptions, by kind
}

// user returns the name in the client's token, or the default user.
func (d details) user() string {
	if _, name, known := strings.Cut(d.who, ":"); known {
		return name
	}
	return defaultUser
}

func (c *clients) add(conn net.Conn, standalone bool) *client {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byID == nil {
		c.byID = make(map[int64]*client)
	}
	c.last++
	n := &client{id: c.last, conn: conn, since: time.Now(), standalone: standalone, details: details{protocol: 2}}
	c.byID[n.id] = n
	return n
}

func (c *clients) remove(n *client) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.byID, n.id)
}

// all returns the clients in the order in which they connected.
func (c *clients) all() []*client {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.SortedFunc(maps.Values(c.byID), func(a, b *client) int { return cmp.Compare(a.id, b.id) })
}

// clients returns the clients that this session may list and kill. An operator sees all of them, and other users see
// their own. The stand-alone port does not show the clients of other ports.
func (s *session) clients() []*client {
	all := slices.DeleteFunc(s.door.clients.all(), func(c *client) bool { return s.standalone && !c.standalone })
	if s.visitor.Operates() {
		return all
	}
	who := s.visitor.Who()
	return slices.DeleteFunc(all, func(c *client) bool { return c.get().who != who })
}

// count returns the number of open connections, and the total since the server started.
func (c *clients) count() (now int, ever int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.byID), c.last
}

func (c *client) set(change func(*details)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change(&c.details)
}

func (c *client) get() details {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.details
}

// line describes a client as CLIENT LIST does. The sizes of buffers are 0, but client libraries need the fields.
func (c *client) line() string {
	d, now, name := c.get(), time.Now(), "NULL"
	if cmd := c.cmd.Load(); cmd != nil {
		name = cmd.Name
	}
	var b strings.Builder
	fmt.Fprintf(&b, "id=%d addr=%v laddr=%v fd=-1 name=%s", c.id, c.conn.RemoteAddr(), c.conn.LocalAddr(), d.name)
	fmt.Fprintf(&b, " age=%d idle=%d", int(now.Sub(c.since).Seconds()), max(now.UnixMilli()-c.active.Load(), 0)/1000)
	fmt.Fprintf(&b, " flags=%s db=%d", c.flags(), d.db)
	fmt.Fprintf(&b, " sub=%d psub=%d ssub=%d", d.topics[channels.Channel], d.topics[channels.Pattern], d.topics[channels.Shard])
	fmt.Fprintf(&b, " multi=%d", c.inMulti.Load()-1)
	b.WriteString(" qbuf=0 qbuf-free=0 argv-mem=0 multi-mem=0 rbs=0 rbp=0 obl=0 oll=0 omem=0 tot-mem=0 events=r")
	fmt.Fprintf(&b, " cmd=%s user=%s redir=-1 resp=%d lib-name=%s lib-ver=%s\n", name, d.user(), d.protocol, d.driver, d.version)
	return b.String()
}

// flags returns the letters that describe a client's state.
func (c *client) flags() (letters string) {
	if c.subscribed() {
		letters += "P"
	}
	if c.inMulti.Load() > 0 {
		letters += "x"
	}
	if c.get().blocked {
		letters += "b"
	}
	if c.get().tracks {
		letters += "t"
	}
	return cmp.Or(letters, "N")
}

func (c *client) subscribed() bool {
	topics := c.get().topics
	return slices.Max(topics[:]) > 0
}

// showSubscriptions lets other connections see how many subscriptions the session has.
func (s *session) showSubscriptions() {
	s.client.set(func(d *details) {
		for kind, names := range s.subscriber.topics {
			d.topics[kind] = int32(len(names))
		}
	})
}
