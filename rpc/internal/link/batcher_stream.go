package link

import (
	"context"
	"fmt"
	"io"
	"runtime"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// run opens the stream and sends until the stream breaks or the batcher is closed.
func (g *batcher[C, R]) run() {
	defer g.tasks.Done()
	ctx, cancel := context.WithCancel(g.ctx)
	defer cancel()
	stream, err := g.begin(ctx, cancel)
	if err != nil {
		g.fail(g.broken(err, false), g.broken(err, false))
		return
	}
	g.setConn(stream.framesConn())
	received := make(chan error, 1)
	g.tasks.Go(func() {
		received <- g.receive(stream)
		cancel()
	})
	g.send(ctx, stream)
	err = <-received // it says why; send only learns that the stream is gone
	g.setConn(nil)
	g.fail(g.broken(err, true), g.broken(err, false))
}

// broken is the error of a call whose stream ended with err.
func (g *batcher[C, R]) broken(err error, sent bool) error {
	switch {
	case g.ctx.Err() != nil:
		return wire.Interrupted(g.addr, sent)
	case err == io.EOF:
		return wire.Unreachable(g.addr, "the peer ended the stream", sent)
	case err == ErrStalled:
		return fmt.Errorf("%s: %w: %w: %w", g.addr, node.ErrUnreachable, wire.ErrNotSent, err)
	case status.Code(err) == codes.ResourceExhausted && wire.Answered(g.addr, err) == nil:
		// A message was too long for either side. Most of the calls that this ends had no part in it, and nothing is known of
		// what became of them.
		text := status.Convert(err).Message()
		if !sent {
			return fmt.Errorf("%s: %w: %s", g.addr, wire.ErrNotSent, text)
		}
		return fmt.Errorf("%s: %s", g.addr, text)
	}
	return wire.ErrorFromStatus(g.ctx, g.addr, err, sent)
}

func (g *batcher[C, R]) send(ctx context.Context, stream batchStream[C, R]) {
	var calls []C
	hold := time.NewTimer(maxHold)
	defer hold.Stop()
	holding, late := false, false // whether the timer runs for what is in the queue, and whether it has run out
	for {
		var held bool
		if calls, held = g.take(calls[:0], late); len(calls) > 0 {
			if calls = g.dropMisdirected(stream, calls); len(calls) > 0 && stream.send(calls) != nil {
				return
			}
			clear(calls)
			holding, late = false, false
			continue
		}
		if held && !holding {
			hold.Reset(maxHold)
		}
		holding = held
		select {
		case <-hold.C:
			late = holding
		case <-g.wake:
			// The first caller has woken us up; others may be about to call, most of all those to whom one message just brought
			// their replies. Let them go first: it costs nothing if there are none.
			runtime.Gosched()
		case <-ctx.Done():
			return
		}
	}
}

// dropMisdirected fails the calls for virtual nodes that the connected server does not host, and returns the rest.
func (g *batcher[C, R]) dropMisdirected(stream batchStream[C, R], calls []C) []C {
	return slices.DeleteFunc(calls, func(c C) bool {
		if stream.reaches(c.For()) {
			return false
		}
		g.mu.Lock()
		w := g.sent[c.GetSeq()]
		delete(g.sent, c.GetSeq())
		if w != nil {
			w.state, w.err = answered, missedError(g.addr)
		}
		g.mu.Unlock()
		if w != nil {
			w.wake()
		}
		return true
	})
}

func (g *batcher[C, R]) receive(stream batchStream[C, R]) error {
	var ready []*waiter[C, R]
	for {
		replies, err := stream.recv()
		if err != nil {
			return err
		}
		ready = ready[:0]
		g.mu.Lock()
		for _, r := range replies {
			if w := g.sent[r.GetSeq()]; w != nil { // else nobody waits for it any more
				delete(g.sent, w.seq)
				w.state, w.reply = answered, r
				ready = append(ready, w)
			}
		}
		due := g.due()
		g.mu.Unlock()
		if due {
			g.wakeSender()
		}
		for _, w := range ready {
			w.wake()
		}
		clear(ready)
	}
}

// fail ends every call that waits, after the stream broke.
func (g *batcher[C, R]) fail(sentErr, queuedErr error) {
	g.mu.Lock()
	failed := make([]*waiter[C, R], 0, len(g.sent)+len(g.queue))
	for _, w := range g.sent {
		w.state, w.err = answered, sentErr
		failed = append(failed, w)
	}
	for _, w := range g.queue {
		if w.state == queued {
			w.state, w.err = answered, queuedErr
			failed = append(failed, w)
		}
	}
	clear(g.sent)
	clear(g.queue)
	g.queue, g.bytes, g.running = g.queue[:0], 0, false
	if g.dequeued != nil {
		close(g.dequeued)
		g.dequeued = nil
	}
	g.mu.Unlock()
	for _, w := range failed {
		w.wake()
	}
}

// begin opens the stream. A stalled peer gets little time for that, because calls would otherwise spend their whole
// timeout finding out that it still hangs. The gRPC connection attempt continues in the background for later calls.
func (g *batcher[C, R]) begin(ctx context.Context, cancel context.CancelFunc) (batchStream[C, R], error) {
	if !g.liveness.silent.Load() {
		return g.open(ctx)
	}
	late := time.AfterFunc(stallInterval, cancel)
	stream, err := g.open(ctx)
	if !late.Stop() {
		return nil, ErrStalled
	}
	return stream, err
}
