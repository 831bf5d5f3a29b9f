package server

import (
	"context"
	"errors"
	"io"
	"slices"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"

	"github.com/chordkv/chord/internal/contract/progress"
	"github.com/chordkv/chord/internal/contract/recycle"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/internal/frames"
	"github.com/chordkv/chord/rpc/internal/gate"
	"github.com/chordkv/chord/rpc/internal/self"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// callStream reads the calls of a Batch method, and passes them to the service as fast as the limits allow.
type callStream[C any, P wire.Item[C]] struct {
	grpc.ServerStream
	s        *Server
	open     *window
	unread   *backlog
	sizes    prometheus.Observer // of the messages, in calls; may be nil
	messages *recycle.Values[inbound[C, P]]

	// start begins some calls of a message, and must eventually reply to each. It must retain the message if it uses the
	// calls after it has returned.
	start func(m *inbound[C, P], calls []P, entered entry)
}

// entry records how a group of calls has entered the window and the backlog.
type entry struct {
	admission admission // never ignoreCall
	reserved  int       // bytes that the backlog has reserved for the reply to each read
}

// heldBy returns what one of the calls holds.
func (e entry) heldBy(call *wire.Header) held {
	h := held{admission: e.admission, callBytes: call.Bytes}
	if call.IsRead {
		h.reserved = e.reserved
	}
	return h
}

// serve returns when the caller has closed the stream and all replies have been sent, when the stream breaks, or when
// the server stops.
//
// When the server stops, every call that has started gets its reply before the stream ends with ErrNotReady. The caller
// therefore knows that the calls without a reply were not applied.
func (c *callStream[C, P]) serve() error {
	ctx := c.Context()
	ended := make(chan error, 1)
	go func() { ended <- c.receive(ctx) }()
	defer c.open.close()
	select {
	case err := <-ended:
		if errors.Is(err, io.EOF) {
			return nil
		}
		return err
	case <-c.s.stopping:
		return node.ErrNotReady
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// receive reads messages and starts their calls, until the stream ends or is refused.
func (c *callStream[C, P]) receive(ctx context.Context) error {
	from := c.s.callerAddr(ctx)
	conn, client := gate.ClientConnOf(ctx), gate.IsClient(c.s.gate.Caller(ctx))
	checked := false // the ring that the stream names has been compared with the server's
	large := arrival{ctx: ctx, memory: c.s.largeValues.fromClients}
	defer large.end()
	if stream := frames.StreamOf(ctx); stream != nil && client { // see requestBytes for why other servers do not wait
		stream.BeforeLarge = large.begin
	}
	for {
		m := c.messages.Get()
		m.pool = c.messages
		m.users.Store(1)
		if err := c.RecvMsg(&m.Batch); err != nil {
			return err
		}
		if !checked { // a server without a ring admits every stream, and may then join another ring than the caller's
			_, checked = c.s.local.Cluster()
			if err := self.Admit(ctx, c.s.local); err != nil {
				return err
			}
		}
		if err := c.s.admit(ctx, from); err != nil {
			return err
		}
		if client { // a server's connection is never evicted for being idle
			conn.Touch()
		}
		if c.sizes != nil {
			c.sizes.Observe(float64(len(m.Items)))
		}
		for calls := m.Items; len(calls) > 0; {
			n, reserved, err := c.unread.enter(ctx, min(len(calls), wire.MaxBatchCalls), func(i int) bool { return calls[i].Head().IsRead })
			if err != nil {
				return err
			}
			bytes, reads := 0, 0
			for _, call := range calls[:n] {
				head := call.Head()
				head.Bytes = c.open.load.weight(bytes+head.Bytes) - bytes
				bytes += head.Bytes
				if head.IsRead {
					reads++
				}
			}
			if admission := c.open.enter(ctx, n, bytes); admission == ignoreCall {
				c.unread.hold(-reads * reserved)
			} else {
				c.start(m, calls[:n], entry{admission, reserved})
			}
			calls = calls[n:]
		}
		m.release()
		large.end()
	}
}

// inbound is a message of calls, whose memory is reused once its last user has released it.
type inbound[T any, P wire.Item[T]] struct {
	wire.Batch[T, P]
	users atomic.Int32
	pool  *recycle.Values[inbound[T, P]]
}

type (
	opMessage      = inbound[wire.OpCall, *wire.OpCall]
	replicaMessage = inbound[wire.ReplicaCall, *wire.ReplicaCall]
)

var (
	opMessages      recycle.Values[opMessage]
	replicaMessages recycle.Values[replicaMessage]
)

// retain adds a user. One that never releases the message leaves it to the garbage collector.
func (m *inbound[T, P]) retain() { m.users.Add(1) }

func (m *inbound[T, P]) release() {
	users := m.users.Add(-1)
	if users == 0 {
		m.Batch.Release()
		m.pool.Put(m)
	}
}

// sharedDeadlines creates the contexts for the calls of one stream. Calls with nearly the same deadline share a
// context, because one context per call would cost about as much as decoding the call.
type sharedDeadlines struct {
	s      *Server
	ctx    context.Context  // the stream's context, whose end releases the remaining groups
	recent []*deadlineGroup // oldest first; the list holds a reference to each

	attempts bool // the caller extends its timeouts while this server reports progress
}

// maxRecentDeadlines bounds the contexts that a stream keeps for later calls.
const maxRecentDeadlines = 8

// deadlineGroup is a context that several calls share. It is canceled when its last user releases it.
type deadlineGroup struct {
	context.Context
	cancel   context.CancelFunc
	deadline time.Time
	users    atomic.Int32
}

// release drops a reference. It does nothing if g is nil.
func (g *deadlineGroup) release() {
	if g == nil {
		return
	}
	users := g.users.Add(-1)
	if users == 0 {
		g.cancel()
	}
}

// maxForwarding limits how long progress can extend a forwarded call, whose client may have given up. No write begins
// later than this.
const maxForwarding = 30 * time.Second

// get returns a context that ends millis milliseconds after now, or up to a sixteenth of that time earlier. For the
// meaning of 0 and the upper limit, see Server.bounded. The caller must release the context.
func (d *sharedDeadlines) get(now time.Time, millis uint32) *deadlineGroup {
	timeout := d.s.timeout(d.ctx, millis)
	latest := now.Add(timeout)
	for _, g := range slices.Backward(d.recent) {
		if early := latest.Sub(g.deadline); early >= 0 && early <= timeout/16 {
			g.users.Add(1)
			return g
		}
	}
	if len(d.recent) == maxRecentDeadlines {
		d.recent[0].release()
		d.recent = slices.Delete(d.recent, 0, 1)
	}
	g := &deadlineGroup{deadline: latest.Add(-timeout / 32)} // so that it also suits slightly shorter timeouts
	g.Context, g.cancel = context.WithDeadline(d.ctx, g.deadline)
	if d.attempts {
		g.Context = progress.Attempt(g.Context, d.ctx, now.Add(max(timeout, maxForwarding)))
	}
	g.users.Store(2) // the caller and the list
	d.recent = append(d.recent, g)
	return g
}
