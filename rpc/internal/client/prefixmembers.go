package client

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/peer"

	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// members tracks the servers of the ring for a prefix watch. Each server streams the versions that it stores.
//
// The watch starts with the servers that respond to a Hello, and finds the rest because each server names its
// neighbors. A new server is followed as soon as a neighbor names it. A failed server is dropped once no server names
// it.
type members struct {
	c      *Client
	prefix []byte
	byAddr map[string]*memberStream
	status chan memberEvent // stream failures, and messages without entries
	stored chan memberEvent // messages with entries or the end of a listing; read only while the backlog is empty

	greeting int         // servers that have yet to respond to greet
	greeted  chan string // their addresses; empty for a server that has failed to respond
}

// memberStream is the state of one server's stream.
type memberStream struct {
	stop   context.CancelFunc
	up     bool     // the stream is working
	listed bool     // the server has finished listing its existing keys
	failed error    // why the stream has failed, or nil
	around []string // the neighbors that the server named last
}

// memberEvent is a message or an error from a server's stream.
type memberEvent struct {
	addr    string
	stored  node.Stored
	cluster node.ClusterID // zero if the message does not name the ring
	err     error          // why the stream has ended, or nil
}

// greet contacts the other servers that the client knows, so that the watch follows those that respond. The first
// server alone is not enough: if it is isolated from the ring, it names no other server, and stores no new write.
func (m *members) greet(ctx context.Context, spawn func(func())) {
	servers := m.c.servers.some(maxGreeted)
	m.greeting = len(servers)
	m.greeted = make(chan string, len(servers))
	for _, s := range servers {
		spawn(func() {
			hello, _ := m.c.askHello(ctx, s.addr) // a server that does not respond has an empty address
			m.greeted <- hello.Addr
		})
	}
}

// follow keeps a stream to the server at addr open until ctx ends or prune drops the server. spawn starts a goroutine.
func (m *members) follow(ctx context.Context, addr string, spawn func(func())) {
	if m.byAddr[addr] != nil {
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	m.byAddr[addr] = &memberStream{stop: cancel}
	spawn(func() {
		for retries := 0; ctx.Err() == nil; retries++ {
			began := time.Now()
			err := m.c.listen(ctx, addr, func(ctx context.Context, conn *grpc.ClientConn) error { return m.receive(ctx, addr, conn) })
			if time.Since(began) > m.c.cfg.BackoffMax {
				retries = 0
			}
			m.publish(ctx, memberEvent{addr: addr, err: err})
			_ = m.c.backOff(ctx, retries) // the loop condition notices a cancellation
		}
	})
}

// receive opens a server's stream and publishes its messages until it breaks. It blocks while the watch has a backlog,
// and flow control then blocks the server too.
func (m *members) receive(ctx context.Context, addr string, conn *grpc.ClientConn) error {
	if err := checkName(ctx, addr, conn); err != nil {
		return err
	}
	var to peer.Peer
	failed := func(err error) error { return wire.ErrorFromStatus(ctx, addr, err, to.Addr != nil) }
	stream, err := chordv1.NewKVServiceClient(conn).WatchPrefix(ctx, &chordv1.WatchPrefixRequest{Prefix: m.prefix}, grpc.Peer(&to))
	if err != nil {
		return failed(err)
	}
	for {
		answer, err := stream.Recv()
		if err != nil {
			return failed(err)
		}
		stored, err := wire.StoredFromProto(answer)
		cluster, bad := wire.ClusterFromProto("cluster", answer.GetCluster())
		if err = cmp.Or(err, bad); err != nil {
			return wire.Malformed(addr, err)
		}
		m.publish(ctx, memberEvent{addr: addr, stored: stored, cluster: cluster})
	}
}

// publish passes an event to the watch's event loop.
func (m *members) publish(ctx context.Context, n memberEvent) {
	to := m.status
	if len(n.stored.Entries) > 0 || n.stored.Listed {
		to = m.stored
	}
	select {
	case to <- n:
	case <-ctx.Done():
	}
}

// note updates the state of a server's stream from an event. It returns the neighbors that are not being followed yet.
func (m *members) note(n memberEvent) (named []string) {
	s := m.byAddr[n.addr]
	if s == nil {
		return nil // the server has been pruned
	}
	switch {
	case n.err != nil:
		s.up, s.failed = false, n.err
		m.prune()
	default:
		s.up, s.failed = true, nil
		s.listed = s.listed || n.stored.Listed
		if len(n.stored.Around) > 0 {
			s.around = n.stored.Around
			m.prune()
			return slices.DeleteFunc(slices.Clone(s.around), func(addr string) bool { return m.byAddr[addr] != nil })
		}
	}
	return nil
}

// prune drops the servers whose streams have failed and that no streaming server names as a neighbor. If no server is
// streaming, prune keeps all of them, because the client itself may be disconnected.
func (m *members) prune() {
	if _, _, why := m.counts(); why == nil { // reading all lists after each message would be quadratic
		return
	}
	named, up := make(map[string]bool), 0
	for _, s := range m.byAddr {
		if s.up {
			up++
			for _, addr := range s.around {
				named[addr] = true
			}
		}
	}
	for addr, s := range m.byAddr {
		if up > 0 && !s.up && s.failed != nil && !named[addr] {
			s.stop()
			delete(m.byAddr, addr)
		}
	}
}

// counts returns how many streams are working and how many are not, and the error of one that has failed.
func (m *members) counts() (up, down int, why error) {
	for _, addr := range slices.Sorted(maps.Keys(m.byAddr)) {
		s := m.byAddr[addr]
		if s.up {
			up++
			continue
		}

		down++
		if why == nil {
			why = s.failed
		}
	}
	return up, down, why
}

// listed reports whether the initial listing is complete. Every reachable server must have listed its keys. The
// unreachable servers must be so few that each quorum write is on a server that has listed.
func (m *members) listed(spare int) bool {
	listed, failed := 0, 0
	for _, s := range m.byAddr {
		switch {
		case s.listed:
			listed++
		case s.failed != nil:
			failed++
		default:
			return false
		}
	}
	return listed > 0 && failed <= min(spare, len(m.byAddr)/2)
}

// full returns an error if the ring has more servers than ClientConfig.MaxServers.
func (m *members) full() error {
	if n, limit := len(m.byAddr), m.c.cfg.MaxServers; n > limit {
		return errlike.New(node.ErrInvalid, "the ring has at least %d servers, but the client's MaxServers is %d", n, limit)
	}
	return nil
}
