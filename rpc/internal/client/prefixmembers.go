package client

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/peer"

	"github.com/chordkv/chord/internal/errlike"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// members are the processes of the ring, each of which tells what it has stored. The first one is found by entering the
// ring; they name each other: a newcomer is named by those next to it as soon as they know of it, and one that died by
// nobody any more.
type members struct {
	c      *Client
	prefix []byte
	byAddr map[string]*memberStream
	status chan memberEvent // who tells and who does not, and whom they name
	stored chan memberEvent // what they have stored, which waits until it is wanted

	greeting int         // servers that have yet to respond to greet
	greeted  chan string // their addresses; empty for a server that has failed to respond
}

// memberStream is what one process tells.
type memberStream struct {
	stop   context.CancelFunc
	up     bool     // it tells at present
	listed bool     // it has told all that it has once
	failed error    // why it does not tell
	around []string // whom it named last
}

// memberEvent is what has come from a process.
type memberEvent struct {
	addr    string
	stored  node.Stored
	cluster node.ClusterID // zero: it does not say
	err     error          // it does not tell any more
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

// follow begins to listen to a process until ctx ends or nobody names it any more. spawn runs a task.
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

// receive opens the stream of a process and passes on what comes, until it breaks. It waits while nobody takes what is
// stored, and so does the process then.
func (m *members) receive(ctx context.Context, addr string, conn *grpc.ClientConn) error {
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

// note takes down what has come of a process itself, and returns those who are named for the first time.
func (m *members) note(n memberEvent) (named []string) {
	s := m.byAddr[n.addr]
	if s == nil {
		return nil // it was given up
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

// prune gives up those who do not tell and whom nobody names who does. If nobody tells, it gives up nobody.
func (m *members) prune() {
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

// counts returns how many processes tell, how many do not, and why one of these does not.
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

// listed reports whether all processes that can be reached have told all that they have once, and those that cannot be
// reached are so few that every write by quorum is among that.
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

// full is the error when there are more processes than the client knows at a time, nil if there are not.
func (m *members) full() error {
	if n, limit := len(m.byAddr), m.c.cfg.MaxServers; n > limit {
		return errlike.New(node.ErrInvalid, "the ring has at least %d servers, but the client's MaxServers is %d", n, limit)
	}
	return nil
}
