package channels_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc/channels"
)

// cluster is a ring whose servers can crash, be paused and be partitioned. Its addresses are "a", "b" and so on.
type cluster struct {
	t     *testing.T
	tasks sync.WaitGroup

	mu         sync.Mutex
	servers    map[string]*server // the latest process at each address
	cut        func(from, to string) bool
	legacy     string // the address of a server that acts as release 633a7a39
	successors int    // the length of a successor list; 0 for no limit
	calls      int    // of Relay
	clients    []*client
}

// server is one process. It implements channels.Process and channels.Peers for its Bus.
type server struct {
	*cluster
	addr    string
	bus     *channels.Bus
	dead    bool
	sent    *chordv1.RelayRequest // its latest request
	resumed chan struct{}         // nil unless it is paused
}

func newCluster(t *testing.T, size int) *cluster {
	c := &cluster{t: t, servers: make(map[string]*server)}
	for i := range size {
		c.start(string(rune('a' + i)))
	}
	t.Cleanup(func() {
		c.heal()
		for addr := range c.servers {
			c.at(addr).crash()
		}
		c.tasks.Wait()
	})
	return c
}

func (c *cluster) locked(do func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	do()
}

func (c *cluster) at(addr string) (s *server) {
	c.locked(func() { s = c.servers[addr] })
	return s
}

func (c *cluster) start(addr string) *server {
	s := &server{cluster: c, addr: addr}
	s.bus = channels.New(channels.Setup{Addr: addr, Process: s, Peers: s})
	c.locked(func() { c.servers[addr] = s })
	return s
}

// partition separates the servers with the given addresses from all others.
func (c *cluster) partition(side ...string) {
	c.locked(func() {
		c.cut = func(from, to string) bool { return slices.Contains(side, from) != slices.Contains(side, to) }
	})
}

func (c *cluster) cutLink(a, b string) {
	c.locked(func() { c.cut = func(from, to string) bool { return from == a && to == b || from == b && to == a } })
}

// heal ends all partitions and pauses.
func (c *cluster) heal() {
	c.locked(func() {
		c.cut = nil
		for _, s := range c.servers {
			s.resume()
		}
	})
}

// pause holds the server's calls in both directions, and its background loop. Calls to it are served when it resumes,
// even if their callers have given up, as if they had waited in a socket buffer.
func (s *server) pause() { s.locked(func() { s.resumed = make(chan struct{}) }) }

func (s *server) resume() {
	if s.resumed != nil {
		close(s.resumed)
		s.resumed = nil
	}
}

// running waits while the server is paused, and reports whether it is alive.
func (s *server) running() bool {
	var resumed chan struct{}
	s.locked(func() { resumed = s.resumed })
	if resumed != nil {
		<-resumed
	}
	return s.alive()
}

func (s *server) alive() (alive bool) {
	s.locked(func() { alive = !s.dead })
	return alive
}

func (s *server) crash() {
	s.locked(func() { s.dead = true; s.resume() })
	s.bus.Close()
}

func (s *server) stop() {
	s.bus.Close()
	s.crash()
}

func (s *server) Nodes() []ring.Ref { return []ring.Ref{{Addr: s.addr}} }

// Neighbors returns the servers that s can reach.
func (s *server) Neighbors(ring.ID) (view ring.View, err error) {
	s.running()
	s.locked(func() {
		for _, addr := range slices.Sorted(maps.Keys(s.servers)) {
			if other := s.servers[addr]; !other.dead && other.resumed == nil && (s.cut == nil || !s.cut(s.addr, addr)) {
				view.Succs = append(view.Succs, ring.Ref{Addr: addr})
			}
		}
		if self := slices.Index(view.Succs, ring.Ref{Addr: s.addr}); s.successors > 0 && self >= 0 {
			after := slices.Concat(view.Succs[self+1:], view.Succs[:self])
			if len(after) > s.successors {
				view.Pred, view.Succs = after[len(after)-1], after[:s.successors]
			}
		}
	})
	return view, nil
}

// travel lets a request or a response cross the network. It returns false if it is lost.
func (c *cluster) travel(from, to string) (arrives bool) {
	time.Sleep(time.Millisecond)
	c.locked(func() { arrives = c.cut == nil || !c.cut(from, to) })
	return arrives
}

func (s *server) Relay(ctx context.Context, addr string, q *chordv1.RelayRequest) (*chordv1.RelayResponse, error) {
	if !s.running() {
		return nil, errAway
	}
	var legacy bool
	s.locked(func() { s.calls, s.sent, legacy = s.calls+1, q, s.legacy == s.addr || s.legacy == addr })
	if legacy {
		q = &chordv1.RelayRequest{
			Addr: q.Addr, Process: q.Process, Turn: q.Turn, Wants: q.Wants, Ask: q.Ask, Unaware: q.Unaware,
			Publications: q.Publications, Divisible: q.Divisible, Missed: q.Missed,
		}
	}
	answers := make(chan *chordv1.RelayResponse, 1) // nil for an error
	s.tasks.Go(func() {
		if !s.travel(s.addr, addr) {
			return
		}
		var answer *chordv1.RelayResponse
		if callee := s.at(addr); callee.running() {
			answer, _ = callee.bus.Relay(ctx, q)
		}
		if s.travel(addr, s.addr) {
			answers <- answer
		}
	})
	var a *chordv1.RelayResponse
	select {
	case a = <-answers:
	case <-ctx.Done():
	}
	switch {
	case !s.running() || a == nil:
		return nil, errAway
	case legacy:
		return &chordv1.RelayResponse{Unaware: a.Unaware, Wants: a.Wants, Around: a.Around, Receivers: a.Receivers}, nil
	}
	return a, nil
}

func (s *server) Subscriptions(ctx context.Context, addr string, q *chordv1.SubscriptionsRequest) (*chordv1.SubscriptionsResponse, error) {
	if !s.running() || !s.travel(s.addr, addr) {
		return nil, errAway
	}
	var callee *server
	s.locked(func() {
		if other := s.servers[addr]; !other.dead && other.resumed == nil && s.legacy != s.addr && s.legacy != addr {
			callee = other
		}
	})
	if callee == nil {
		return nil, errAway
	}
	return callee.bus.Subscriptions(ctx, q)
}

// client is a subscriber that unsubscribes when it is told of a gap, as a disconnected client does.
type client struct {
	server *server
	topic  channels.Topic

	mu           sync.Mutex
	heard        []string
	disconnected bool
}

func (s *server) subscribe(topic channels.Topic) *client {
	c := &client{server: s, topic: topic}
	if err := s.bus.Subscribe(c, []channels.Topic{topic}, func(channels.Topic) {}); err != nil {
		s.t.Error(err)
	}
	s.locked(func() { s.clients = append(s.clients, c) })
	return c
}

// unsubscribeAll disconnects all clients.
func (c *cluster) unsubscribeAll() {
	for _, client := range c.clients {
		client.Missed()
	}
}

// cost returns the calls of Relay during a function and the following second.
func (c *cluster) cost(do func()) (calls int) {
	c.locked(func() { c.calls = 0 })
	do()
	time.Sleep(time.Second)
	c.locked(func() { calls = c.calls })
	return calls
}

// isSilent checks that the servers stop calling each other.
func (c *cluster) isSilent() {
	c.t.Helper()
	time.Sleep(4 * time.Minute)
	if calls := c.cost(func() { time.Sleep(2 * time.Minute) }); calls > 0 {
		c.t.Errorf("a ring without clients made %d calls in two minutes", calls)
	}
}

func (c *client) Hear(n *channels.News) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.heard = append(c.heard, string(n.Text))
}

func (c *client) Missed() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.disconnected = true
	c.server.tasks.Go(func() { c.server.bus.Unsubscribe(c, c.topic) })
}

func (c *client) connected() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return !c.disconnected
}

func (c *client) got(text string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Contains(c.heard, text)
}

func (c *client) String() string {
	return fmt.Sprintf("the subscriber of %v on %s", c.topic, c.server.addr)
}
