package server

import (
	"context"
	"errors"
	"io"
	"slices"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/internal/recycle"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// serveStream runs a batch stream. It calls receive in a loop, which reads one message and starts its calls in the
// window open. serveStream returns when the caller has closed the stream and all replies have been sent, when the
// stream breaks, or when the server stops.
//
// When the server stops, every call that has started gets its reply before the stream ends with ErrNotReady. The caller
// therefore knows that the calls without a reply were not applied.
func (s *Server) serveStream(ctx context.Context, open *window, receive func() error) error {
	ended := make(chan error, 1)
	go func() {
		for {
			if err := receive(); err != nil {
				ended <- err
				return
			}
		}
	}()
	select {
	case err := <-ended:
		open.close()
		if errors.Is(err, io.EOF) {
			return nil
		}
		return err
	case <-s.stopping:
		open.close()
		return node.ErrNotReady
	case <-ctx.Done():
		open.close()
		return context.Cause(ctx)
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

// newInbound returns an empty message whose only user is the caller.
func newInbound[T any, P wire.Item[T]](pool *recycle.Values[inbound[T, P]]) *inbound[T, P] {
	m := pool.Get()
	m.pool = pool
	m.users.Store(1)
	return m
}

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
	g.users.Store(2) // the caller and the list
	d.recent = append(d.recent, g)
	return g
}
