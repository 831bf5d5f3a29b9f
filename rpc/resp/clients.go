package resp

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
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

	standalone bool // it is on the stand-alone port

	mu sync.Mutex
	details
}

// details holds what a client has reported about itself.
type details struct {
	name, driver, version string
	who                   string // has logged in
	db                    int    // as the client knows it
	protocol              int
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
	list := make([]*client, 0, len(c.byID))
	for _, n := range c.byID {
		list = append(list, n)
	}
	slices.SortFunc(list, func(a, b *client) int { return cmp.Compare(a.id, b.id) })
	return list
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

// line describes a client as CLIENT LIST does.
func (c *client) line() string {
	d, now, name := c.get(), time.Now(), "NULL"
	if cmd := c.cmd.Load(); cmd != nil {
		name = cmd.Name
	}
	var b strings.Builder
	fmt.Fprintf(&b, "id=%d addr=%v laddr=%v name=%s", c.id, c.conn.RemoteAddr(), c.conn.LocalAddr(), d.name)
	fmt.Fprintf(&b, " age=%d idle=%d flags=N db=%d", int(now.Sub(c.since).Seconds()), max(now.UnixMilli()-c.active.Load(), 0)/1000, d.db)
	fmt.Fprintf(&b, " cmd=%s user=%s lib-name=%s lib-ver=%s resp=%d\n", name, d.user(), d.driver, d.version, d.protocol)
	return b.String()
}
