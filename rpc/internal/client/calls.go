package client

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/chordkv/chord/internal/contract/census"
	"github.com/chordkv/chord/internal/contract/progress"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc/internal/link"
	"github.com/chordkv/chord/rpc/internal/self"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// This file holds the client's individual RPCs. Each goes to one server and has its own deadline. Nothing is retried
// here.

// withServer runs call against the server at addr, with a timeout of ClientConfig.AttemptTimeout. It records whether
// the server responded.
func (c *Client) withServer(ctx context.Context, addr string, call func(ctx context.Context, s *server) error) error {
	s, err := c.servers.acquire(addr)
	if err != nil {
		return err
	}
	defer s.release()
	callCtx, cancel := context.WithTimeout(ctx, c.cfg.AttemptTimeout)
	defer cancel()
	err = call(callCtx, s)
	c.recordHealth(ctx, s, err)
	if err != nil && c.ctx.Err() != nil {
		return fmt.Errorf("%w: %w", wire.ErrClosed, err)
	}
	return err
}

// recordHealth updates the health of a server from the outcome of an RPC. A failure is ignored if the caller's ctx has
// ended, because it then says nothing about the server.
func (c *Client) recordHealth(ctx context.Context, s *server, err error) {
	s.conn.Failed(err)
	switch {
	case err == nil:
		s.answered()
	case ctx.Err() != nil:
	case !deadServer(err), c.home.enabled.Load() && notReady(err): // a restarted peer remains the home
		s.answered()
	default:
		first := s.failures.Load() == 0
		s.failed(time.Now())
		c.table.forgetServer(s.addr)
		if first || errors.Is(err, wire.ErrWrongCluster) { // more servers may have gone, or the whole ring
			c.refresher.soon()
		}
	}
}

// deadServer reports whether an RPC's error means that the server cannot serve this client at present.
func deadServer(err error) bool {
	var remote *wire.RemoteError
	if errors.As(err, &remote) {
		return errors.Is(err, node.ErrNotReady) || errors.Is(err, wire.ErrWrongCluster) || demandsTLS(err)
	}
	return errors.Is(err, node.ErrUnreachable)
}

// send makes one attempt of an operation at a server, and gives up at the deadline, or at latest while bytes
// move. For direct and awaitElection, see wire.OpCall.
func (c *Client) send(ctx context.Context, s *server, op node.Op, direct, awaitElection bool, deadline, latest time.Time) (node.Result, error) {
	acquired := s.acquire()
	if !acquired {
		return node.Result{}, wire.Unreachable(s.addr, "connection closed", false)
	}
	defer s.release()
	if s.here != nil {
		callCtx, cancel := context.WithDeadline(ctx, deadline)
		defer cancel()
		defer context.AfterFunc(c.ctx, cancel)()
		result, err := s.here.do(progress.Attempt(callCtx, ctx, latest), op)
		c.recordHealth(ctx, s, err)
		return result, err
	}
	left := (time.Until(deadline) + time.Millisecond - 1).Milliseconds()
	call := &wire.OpCall{
		Op: op, Direct: direct, AwaitElection: awaitElection,
		LargeValueKey: largeValueOf(ctx, op.Key), Timeout: uint32(min(max(left, 1), math.MaxUint32)),
	}
	result, err := c.call(ctx, s, call, deadline, latest)
	// A server that is still responding to other attempts is busy. To record a failure would fail the operations that
	// wait for it, and would send all others on a detour.
	if busy := errors.Is(err, context.DeadlineExceeded) && s.respondedWithin(c.cfg.AttemptTimeout/8); !busy {
		c.recordHealth(ctx, s, err)
	}
	return result, err
}

// call sends an operation over the network.
func (c *Client) call(ctx context.Context, s *server, call *wire.OpCall, deadline, latest time.Time) (node.Result, error) {
	if c.isShortCall(&call.Op) {
		result, err := c.callShort(ctx, s, call, deadline, latest)
		if !errors.Is(err, link.ErrMessageTooLarge) || call.Op.Kind != node.OpGet {
			return result, err
		}
	}
	return s.call(ctx, s.ops, call, deadline, latest)
}

// call sends an operation on a stream to the server.
func (s *server) call(ctx context.Context, ops *link.KVBatcher, call *wire.OpCall, deadline, latest time.Time) (node.Result, error) {
	op := &call.Op
	if wire.LargeProgram(op) {
		timed, cancel := context.WithDeadline(ctx, deadline)
		defer cancel()
		return s.conn.RunLarge(progress.Attempt(timed, ctx, latest), call)
	}
	reply, err := ops.CallUntil(ctx, deadline, latest, call, len(op.Key)+len(op.Value)+len(call.LargeValueKey)+wire.ItemOverhead)
	if err != nil {
		return node.Result{}, err
	}
	result, err := wire.ResultOf(s.addr, op, reply)
	if err == nil && reply.Ticket != 0 {
		ctx, cancel := context.WithDeadline(ctx, latest)
		defer cancel()
		return s.conn.Claim(ctx, result, reply.Ticket)
	}
	// Copy the values, so that a caller who keeps one does not keep the whole message in memory.
	result.Value, result.Replaced = bytes.Clone(result.Value), bytes.Clone(result.Replaced)
	return result, err
}

// askHello requests the description of the server at addr.
func (c *Client) askHello(ctx context.Context, addr string) (hello node.Hello, err error) {
	err = c.withServer(ctx, addr, func(ctx context.Context, s *server) error {
		m, err := link.Greeting(ctx, addr, s.conn)
		if err != nil {
			return err
		}
		h, err := wire.HelloFromProto(addr, m)
		if err != nil {
			return err
		}
		c.servers.cluster.SetFirst(h.Cluster)
		c.refresher.start.Do(func() { c.spawn(c.maintain) })
		if own, _ := c.servers.cluster.Cluster(); !h.Cluster.IsZero() && h.Cluster != own { // the call began before the ring was known
			return fmt.Errorf("%s: %w: %w: it belongs to cluster %v instead of %v", addr, node.ErrUnreachable, wire.ErrWrongCluster, h.Cluster, own)
		}
		hello = h
		c.servers.aliases.Greeted(addr, m)
		if s.configured && worksOffline(&h) {
			c.home.enabled.Store(true)
		}
		c.clock.note(h.RingTime)
		return nil
	})
	return hello, err
}

// ZoneName returns the name of the zone of the server at addr. The name is empty if the server has no zone, or does
// not report the name.
func (c *Client) ZoneName(ctx context.Context, addr string) (name string, err error) {
	err = c.withServer(ctx, addr, func(ctx context.Context, s *server) error {
		m, err := link.Greeting(ctx, addr, s.conn)
		name = m.GetZoneName()
		return err
	})
	return name, err
}

// askNeighbors reads the predecessor and successors of a virtual node.
func (c *Client) askNeighbors(ctx context.Context, to ring.Ref) (view ring.View, err error) {
	err = c.withServer(ctx, to.Addr, func(ctx context.Context, s *server) error {
		request := &chordv1.NeighborsRequest{Node: wire.IdToProto(to.ID)}
		m, err := link.Invoke(ctx, to.Addr, chordv1.NewRingServiceClient(s.conn).Neighbors, request)
		if err != nil {
			return err
		}
		if view, err = wire.ViewFromProto(to.ID, m); err != nil {
			return wire.Malformed(to.Addr, err)
		}
		return nil
	})
	return view, err
}

// askRoute asks a virtual node for the next hop toward id.
func (c *Client) askRoute(ctx context.Context, to ring.Ref, id ring.ID, avoid []ring.ID) (step ring.Step, err error) {
	err = c.withServer(ctx, to.Addr, func(ctx context.Context, s *server) error {
		request := &chordv1.RouteRequest{Node: wire.IdToProto(to.ID), Id: wire.IdToProto(id), Avoid: wire.IdsToProto(avoid), Newest: wire.BallotProtocol}
		m, err := link.Invoke(ctx, to.Addr, chordv1.NewRingServiceClient(s.conn).Route, request)
		if err != nil {
			return err
		}
		if step, err = wire.StepFromProto(m); err != nil {
			return wire.Malformed(to.Addr, err)
		}
		return nil
	})
	return step, err
}

// keyPage is a replica's response to a List request.
type keyPage struct {
	node.Listing
	server  string // the ID of the server that responded; empty for an earlier release
	omitted uint64 // identifies the set of tombstones that the replica has left out
	more    bool   // the key range may continue after the last entry
}

// askList reads a page of the keys that a server stores in a key range, with the server's election state. If sparse is
// true, the server may omit tombstones. If votes is true, it may set Entry.Vote.
func (c *Client) askList(ctx context.Context, addr string, arc ring.Arc, from node.Cursor, limit int, sparse, votes bool) (l keyPage, err error) {
	err = c.withServer(ctx, addr, func(ctx context.Context, s *server) error {
		request := &chordv1.ListRequest{Arc: wire.ArcToProto(arc), FromKey: from.Key, Limit: uint32(limit), Sparse: sparse, Votes: votes}
		filter := census.FilterOf(ctx)
		request.Databases, request.Prefix = uint32(filter.Databases), filter.Prefix
		var header metadata.MD
		list := func(ctx context.Context, m *chordv1.ListRequest, opts ...grpc.CallOption) (*chordv1.ListResponse, error) {
			return chordv1.NewReplicaServiceClient(s.conn).List(ctx, m, append(opts, grpc.Header(&header))...)
		}
		m, err := link.Invoke(ctx, addr, list, request)
		if err != nil {
			return err
		}
		if ids := header[self.ResponderKey]; len(ids) > 0 {
			l.server = ids[0]
		}
		if l.Entries, err = listedEntries(m, limit); err == nil {
			l.Owned, l.omitted = m.GetOwned(), m.GetOmitted()
			l.more = len(l.Entries) == limit || (m.GetMore() && len(l.Entries) > 0)
			l.Deed, err = wire.PromiseFromProto("deed", m.GetDeed())
		}
		if err != nil {
			return wire.Malformed(addr, err)
		}
		return nil
	})
	return l, err
}

// listedEntries decodes the entries of a response to a request for up to limit keys.
func listedEntries(m *chordv1.ListResponse, limit int) ([]node.Entry, error) {
	entries, err := wire.EntriesFromProto(m.GetEntries())
	if err != nil {
		return nil, err
	}
	if len(entries) > limit {
		return nil, wire.BadField("entries", "the list has %d entries, but at most %d were requested", len(entries), limit)
	}
	if n := len(m.GetTombstones()); n != 0 && n != len(entries) {
		return nil, wire.BadField("tombstones", `the list must be empty or as long as the list "entries" (%d items), but has %d items`, len(entries), n)
	}
	if n := len(m.GetVotes()); n != 0 && n != len(entries) {
		return nil, wire.BadField("votes", `the list must be empty or as long as the list "entries" (%d items), but has %d items`, len(entries), n)
	}
	for i, vote := range m.GetVotes() {
		entries[i].Vote = vote
	}
	for i, tombstone := range m.GetTombstones() {
		entries[i].Tombstone = tombstone
	}
	return entries, nil
}

// Observe returns the status and recent events of the server at addr. In an encrypted ring it requires an operator
// token.
func (c *Client) Observe(ctx context.Context, addr string, request *chordv1.ObserveRequest) (answer *chordv1.ObserveResponse, err error) {
	err = c.withServer(ctx, addr, func(ctx context.Context, s *server) (err error) {
		answer, err = link.Invoke(ctx, s.addr, chordv1.NewObserveServiceClient(s.conn).Observe, request)
		return err
	})
	return answer, err
}
