package client

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/chordkv/chord/internal/base/pace"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc/internal/link"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// Operations teach a client only the owners of their keys, and an idle client learns nothing. A background task
// therefore refreshes the pool, so that the client outlives all the servers that it knows. In a stable ring, a refresh
// costs one short connection to one server.

const (
	// The pause between two refreshes doubles from minRefresh to maxRefresh while they find no change. Jitter shortens it
	// by up to half.
	minRefresh = 5 * time.Second
	maxRefresh = 30 * time.Second
	// refreshGap is the minimum pause before a refresh that a failure has requested.
	refreshGap = time.Second
	// scoutTime is how long a refresh waits for its first server before it visits more.
	scoutTime = 500 * time.Millisecond
	// enoughServers is the number of healthy servers at which a refresh stops adding more. It also limits the learned
	// servers that one refresh visits.
	enoughServers = 32
	// departAfter is how long a server must have failed, while its ring responded, to count as gone for good.
	departAfter = time.Minute
	// trimInterval replaces the refresh interval in a client that runs inside a server.
	trimInterval = 5 * time.Minute
)

// refresher is the state of the background task.
type refresher struct {
	start sync.Once
	wake  chan struct{} // has room for one request

	mu   sync.Mutex
	next chan struct{} // closed at the end of the next refresh that begins

	rivals []node.ClusterID // see noteRivals; only the task uses it
}

// soon requests a refresh, and returns a channel that is closed when that refresh has ended.
func (r *refresher) soon() <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	pace.Wake(r.wake)
	return r.next
}

// begin returns the channel to close at the end of a refresh that begins now.
func (r *refresher) begin() (done chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	done, r.next = r.next, make(chan struct{})
	return done
}

// maintain keeps the pool up to date until the client is closed.
func (c *Client) maintain() {
	if c.cfg.Here != nil {
		c.trim()
		return
	}
	for interval := minRefresh; c.ctx.Err() == nil; {
		select {
		case <-c.ctx.Done():
			return
		case <-c.refresher.wake:
		case <-time.After(interval - refreshGap - time.Duration(random.Int64N(int64(interval/2)))):
		}
		done := c.refresher.begin()
		changed := c.refresh()
		close(done)
		interval = min(2*interval, maxRefresh)
		if changed {
			interval = minRefresh
		}
		_ = c.pause(c.ctx, refreshGap) // the loop condition notices Close
	}
}

// trim periodically drops the learned servers that are not in use, until the client is closed. A client inside a server
// needs no more than that, because it cannot outlive that server.
func (c *Client) trim() {
	for {
		if err := c.pause(c.ctx, trimInterval); err != nil {
			return
		}
		hello, err := c.askHello(c.ctx, c.cfg.Here.Addr)
		if err == nil && hello.Member {
			c.forget(func(*server) bool { return true })
			c.discover(c.ctx, hello)
		}
	}
}

// refresh updates the health of some servers, adds their neighbors, and drops the servers that have departed. It
// reports whether the ring appears to be changing.
func (c *Client) refresh() (changed bool) {
	visits := c.survey()
	now := time.Now()
	var named []string
	for _, v := range visits {
		s := v.server
		s.visited = now
		named = append(named, v.neighbors...)
		switch {
		case v.ours && (v.hello.Member || worksOffline(&v.hello)):
			s.failingSince, s.departed = time.Time{}, false
			if !s.coolingDown(now) { // a server can answer a Hello although its operations hang
				s.answered()
			}
		case !v.inconclusive:
			first := s.failures.CompareAndSwap(0, 1)
			changed = changed || first
			c.table.forgetServer(s.addr)
		}
	}
	if !slices.ContainsFunc(visits, func(v visit) bool { return v.ours }) {
		// The client itself may be disconnected, so it keeps all servers.
		replaced := c.followReplacement(visits)
		return changed || replaced
	}
	c.refresher.noteRivals(visits)

	healthy := 0
	for _, s := range c.servers.snap.Load().all {
		switch {
		case s.failures.Load() == 0:
			healthy++
			s.failingSince = time.Time{}
		case s.failingSince.IsZero() || slices.Contains(named, s.addr):
			s.failingSince = now
		}
		s.departed = !s.failingSince.IsZero() && now.Sub(s.failingSince) >= departAfter
	}
	c.forget(func(s *server) bool { return s.departed })
	for _, addr := range named {
		if healthy < min(enoughServers, c.cfg.MaxServers+1) && c.servers.get(addr) == nil {
			c.learnSpare(addr)
			healthy++
			changed = true
		}
	}
	return changed
}

// forget removes the unused learned servers that match, and their key ranges.
func (c *Client) forget(match func(*server) bool) {
	for _, s := range c.servers.remove(match) {
		c.table.forgetServer(s.addr)
		_ = s.close() // it fails only if Close has been called
	}
}

// survey visits one healthy server, called the scout, and a few servers that have failed. If the scout does not respond
// for the ring, more servers have probably gone, so survey also visits all configured servers and many learned ones.
// The servers whose last visit is oldest go first.
func (c *Client) survey() []visit {
	all := slices.Clone(c.servers.snap.Load().all)
	slices.SortStableFunc(all, func(a, b *server) int { return a.visited.Compare(b.visited) })
	results := make(chan visit, len(all))
	started := make(map[*server]bool)
	scouted := make(chan bool, 1)
	var scout *server
	start := func(limit int, match func(*server) bool) {
		for _, s := range all {
			if limit == 0 || started[s] || !match(s) {
				continue
			}
			limit--
			started[s] = true
			go func() {
				v := c.visit(s)
				if s == scout {
					scouted <- v.ours || v.inconclusive
				}
				results <- v
			}()
		}
	}

	found := false
	if i := slices.IndexFunc(all, func(s *server) bool { return s.failures.Load() == 0 }); i >= 0 {
		scout = all[i]
		start(1, func(s *server) bool { return s == scout })
		start(maxGreeted, func(s *server) bool { return s.failures.Load() > 0 })
		select {
		case found = <-scouted:
		case <-time.After(scoutTime):
		}
	}
	if !found {
		start(len(all), func(s *server) bool { return s.configured })
		start(enoughServers, func(*server) bool { return true })
	}
	visits := make([]visit, len(started))
	for i := range visits {
		visits[i] = <-results
	}
	return visits
}

// visit is what a refresh has found at the address of a server.
type visit struct {
	server       *server
	hello        node.Hello // zero if there was no response
	ours         bool       // the response came from the client's ring
	inconclusive bool       // the visit failed, but the server is running
	neighbors    []string
}

// visit asks who is at the address of s, and for the neighbors of one of its virtual nodes. It uses a new connection,
// which names no ring and follows the current DNS records.
func (c *Client) visit(s *server) visit {
	v := visit{server: s}
	ctx, cancel := context.WithTimeout(c.ctx, c.cfg.AttemptTimeout)
	defer cancel()
	conn, err := c.servers.newConn(s.addr, c.servers.dial)
	if err != nil {
		return v
	}
	defer conn.Close()
	received := s.conn.Received()
	m, err := link.Greeting(ctx, s.addr, conn)
	if err != nil {
		// A server or a firewall can refuse new connections while the established ones work.
		v.inconclusive = !errors.Is(err, node.ErrUnreachable) || s.conn.Received() != received
		return v
	}
	hello, err := wire.HelloFromProto(s.addr, m)
	if err != nil {
		return v
	}
	own, known := c.servers.cluster.Cluster()
	v.hello, v.ours = hello, !known || hello.Cluster == own
	if !v.ours || len(hello.Nodes) == 0 {
		return v
	}
	id := hello.Nodes[random.IntN(len(hello.Nodes))].ID
	answer, err := chordv1.NewRingServiceClient(conn).Neighbors(ctx, &chordv1.NeighborsRequest{Node: wire.IdToProto(id)})
	if err != nil {
		return v
	}
	view, err := wire.ViewFromProto(id, answer)
	if err != nil {
		return v
	}
	for _, r := range view.Succs {
		v.neighbors = append(v.neighbors, r.Addr)
	}
	return v
}
