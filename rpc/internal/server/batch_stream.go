package server

import (
	"context"
	"errors"
	"io"
	"math/bits"
	"sync/atomic"

	"github.com/chordkv/chord/node"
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

// sharedDeadlines creates the contexts for the calls of one message. Calls with nearly the same timeout share a
// context, because one context per call would cost about as much as decoding the call.
type sharedDeadlines struct {
	s      *Server
	ctx    context.Context // the stream's context
	groups []*deadlineGroup
}

// deadlineGroup is a context that several calls share. It is canceled when its last user releases it.
type deadlineGroup struct {
	context.Context
	cancel context.CancelFunc
	millis uint32
	users  atomic.Int32
}

func (g *deadlineGroup) release() {
	users := g.users.Add(-1)
	if users == 0 {
		g.cancel()
	}
}

// get returns a context with a timeout of millis milliseconds, rounded down by up to a sixteenth. The caller must
// release it.
func (d *sharedDeadlines) get(millis uint32) *deadlineGroup {
	shift := max(bits.Len32(millis)-5, 0)
	millis = millis >> shift << shift
	for _, g := range d.groups {
		if g.millis == millis {
			g.users.Add(1)
			return g
		}
	}
	g := &deadlineGroup{millis: millis}
	g.Context, g.cancel = d.s.bounded(d.ctx, millis)
	g.users.Store(2) // one for the call, and one that the message holds until all its calls have started
	d.groups = append(d.groups, g)
	return g
}

// release drops the message's reference to each group.
func (d *sharedDeadlines) release() {
	for _, g := range d.groups {
		g.release()
	}
}
