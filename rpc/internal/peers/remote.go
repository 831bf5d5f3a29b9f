package peers

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"

	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/internal/reach"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/internal/link"
	"github.com/chordkv/chord/rpc/internal/metrics"
	"github.com/chordkv/chord/rpc/internal/self"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// remote holds the connections to another server, which all take the same route. When the route changes, a new remote
// replaces it.
type remote struct {
	addr     string
	via      string // the bridge; empty if the connections are direct
	conn     *link.Link
	replica  *link.ReplicaBatcher
	bulk     *link.ReplicaBatcher // a second stream, so that the batches of a bulk copy do not delay clients' writes
	ops      *link.KVBatcher
	watching sync.WaitGroup
	calls    atomic.Int64                 // in flight; changes from 0 only under Peers.mu
	pins     atomic.Int64                 // long-lived connections and streams, which keep the remote from being idle
	lastUsed atomic.Int64                 // nanoseconds since 1970
	ending   atomic.Pointer[reach.Ending] // set when the remote is replaced

	deniesScripts atomic.Bool // see Script
	relayedBulk   secondConn  // carries the bulk data for guests, if the server is their relay
	borrowing     secondConn  // see borrowRecords
}

// newRemote returns a remote that connects with its first call.
func (p *Peers) newRemote(addr, via string) (*remote, error) {
	ask := func(ctx context.Context) error {
		_, err := p.Hello(ctx, addr)
		return err
	}
	options := slices.Concat(p.dial, link.WithGrace(), p.routes.dialOptions(addr))
	conn, err := link.Dial(addr, p.local.Config.RingTimeout*5/4, ask, p.frames, options...)
	if err != nil {
		return nil, err
	}
	conn.SetLateness(self.LatenessOf(p.local))
	conn.ConnectInTurns(p.turns)
	conn.SpareConnections(&p.many)
	if p.routes != nil {
		conn.DialWith(p.routes.reportingDialer(via))
		conn.OnSlowTransfer(p.routes.Busy)
	} else {
		conn.DialWith(p.connect)
	}
	count := metrics.Into(p.metrics)
	r := &remote{
		addr: addr, via: via, conn: conn,
		replica: conn.Records(count.Batches("ReplicaService", "sent")), ops: conn.Ops(count.Batches("KVService", "sent")),
		bulk: conn.Records(count.Batches("ReplicaService", "sent")),
	}
	transfers := self.TransfersOf(p.local)
	r.replica.OnProgress(transfers.Replication.Report)
	r.ops.OnProgress(transfers.Forwarding.Report)
	if p.lost != nil {
		r.watching.Go(func() { r.watch(p.lost) })
	}
	return r, nil
}

// watch calls lost each time that the connection breaks, until the remote is closed or replaced.
func (r *remote) watch(lost func(addr string)) {
	for was := connectivity.Idle; was != connectivity.Shutdown; {
		r.conn.WaitForStateChange(context.Background(), was) // close ends the wait
		is := r.conn.GetState()
		r.deniesScripts.Store(false) // the peer may have been upgraded
		broke := was == connectivity.Ready && is != connectivity.Ready && is != connectivity.Shutdown
		if broke && r.ending.Load() == nil {
			lost(r.addr)
		}
		was = is
	}
}

func (r *remote) release() {
	r.lastUsed.Store(time.Now().UnixNano())
	r.calls.Add(-1)
}

// close fails all calls and waits for the remote's goroutines to exit.
func (r *remote) close() {
	r.replica.Close()
	r.bulk.Close()
	r.ops.Close()
	_ = r.conn.Close() // it fails only if the connection is closed already
	r.relayedBulk.close()
	r.borrowing.close()
	r.watching.Wait()
	r.conn.Discard() // closes the connections that Connect has opened
}

// secondConn is a further gRPC connection of a link, which is created on first use.
type secondConn struct {
	once sync.Once
	conn *grpc.ClientConn
	err  error
}

func (s *secondConn) get(addr string, open func(context.Context) (net.Conn, error), opts []grpc.DialOption) (*grpc.ClientConn, error) {
	s.once.Do(func() {
		dial := func(ctx context.Context, _ string) (net.Conn, error) { return open(ctx) }
		s.conn, s.err = link.NewConn(addr, append([]grpc.DialOption{grpc.WithContextDialer(dial)}, opts...)...)
	})
	return s.conn, s.err
}

func (s *secondConn) close() {
	s.once.Do(func() { s.err = wire.ErrClosed })
	if s.conn != nil {
		_ = s.conn.Close() // it fails only if the connection is closed already
	}
}

// errRerouted marks a call that ended because its route was replaced. The peer is alive, so the error counts as a
// timeout.
var errRerouted = fmt.Errorf("the connection was replaced: %w", context.DeadlineExceeded)

// explain returns the error to report for a call to r that ended with err. It handles three cases: another server has
// the peer's address, the peer cannot connect back to this server, or a change of the route ended the call.
func (p *Peers) explain(r *remote, err error) error {
	if err == nil {
		return nil
	}
	r.conn.Failed(err)
	err = self.ExplainFence(r.addr, err)
	if _, member := p.local.Cluster(); member && errors.Is(err, wire.ErrWrongCluster) {
		if p.otherRing != nil {
			p.otherRing(r.addr)
		}
		err = errlike.New(node.ErrNoNode, "%w", err) // so that the caller treats the intended server as failed
	}
	if p.routes == nil {
		return err
	}
	sent := !errors.Is(err, wire.ErrNotSent)
	if errors.Is(err, wire.ErrNoWayBack) {
		// The result does not wrap wire.ErrNoWayBack. If this server passed that error on, it would seem to be refusing its
		// own caller.
		p.routes.table.Refused(r.addr)
		return unusable(r.addr, reach.Refused, sent)
	}
	ending := r.ending.Load()
	answered := errors.As(err, new(*wire.RemoteError)) || errors.Is(err, node.ErrUnknown)
	switch {
	case ending == nil || answered || errors.Is(err, context.Canceled):
		return err
	case *ending == reach.Fail:
		return unusable(r.addr, p.routes.table.Route(r.addr).State, sent)
	case !sent:
		return fmt.Errorf("%s: %w: %w: %w", r.addr, node.ErrUnreachable, wire.ErrNotSent, errRerouted)
	}
	return fmt.Errorf("%s: %w: %w", r.addr, node.ErrUnreachable, errRerouted)
}

// unusable returns the error of a call to a server that is down or refuses calls.
func unusable(addr string, state reach.State, sent bool) error {
	if state == reach.Refused {
		return wire.Unreachable(addr, wire.ErrNoWayBack.Error(), sent)
	}
	return wire.Unreachable(addr, link.ErrStalled.Error(), sent)
}
