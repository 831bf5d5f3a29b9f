package link

import (
	"context"
	"sync"
	"time"

	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// Limits of a batcher.
const (
	maxQueuedCalls = 4096 // calls waiting to be sent; further callers block

	promptCalls = 4                // with fewer calls in flight, a call is sent immediately
	maxHold     = time.Millisecond // the longest that a call otherwise waits for a batch to fill
)

// batchStream is the caller's side of a Batch method: calls go out and replies come back in messages of many. One
// goroutine sends and one receives.
type batchStream[C, R any] interface {
	reaches(node ring.ID) bool // whether calls for a node may be sent
	framesConn() *countedConn  // nil for a gRPC stream
	send(calls []C) error
	recv() ([]R, error)
}

// batchCall is a call in a batch.
type batchCall interface {
	GetSeq() uint64
	SetSeq(seq uint64)
	For() ring.ID // the node that it is meant for
}

// batchReply is a reply in a batch.
type batchReply interface{ GetSeq() uint64 }

// batcher combines concurrent calls to one peer into the messages of one stream. A message costs much more than a call
// in it, so a busy stream carries few, large messages. A call is sent immediately while fewer than promptCalls are in
// flight. Otherwise calls wait until as many are queued as are in flight, but never longer than maxHold. The first call
// opens the stream, and reopens it after it broke. Without a stream there is no goroutine.
//
// Unless the error of a failed call wraps ErrNotSent, the peer may have received the call.
type batcher[C batchCall, R batchReply] struct {
	addr      string
	open      func(ctx context.Context) (batchStream[C, R], error)
	ctx       context.Context // of every stream
	cancel    context.CancelFunc
	tasks     sync.WaitGroup
	waiters   sync.Pool
	wake      chan struct{} // buffered: there may be something to send now
	liveness  *liveness     // of the peer
	emptyCall func() C      // returns a call for use as a ping

	mu       sync.Mutex // held for a few instructions, never while anything is called
	closed   bool
	running  bool         // there is a goroutine that sends, or opens the stream
	watched  bool         // a liveness check is scheduled
	timed    bool         // a check for expired calls is scheduled
	conn     *countedConn // see setConn
	lastSeq  uint64
	queue    []*waiter[C, R] // not sent yet, some of them abandoned
	bytes    int             // of the queue
	dequeued chan struct{}   // closed when the queue has space again; nil if no caller is blocked
	sent     map[uint64]*waiter[C, R]
}

// waiter is one call. Its state changes under the batcher's lock. The goroutine that marks it as answered must set the
// result and signal done.
type waiter[C batchCall, R batchReply] struct {
	call  C
	bytes int
	until time.Time // zero: as long as its context
	seq   uint64
	state waiterState
	reply R
	err   error
	done  chan struct{} // buffered
	all   callGroup     // nil if the call was made alone
}

// callGroup signals the one goroutine that waits for a group of calls.
type callGroup chan struct{} // buffered: some may be answered now

// wake has the task go on that waits for the answer.
func (w *waiter[C, R]) wake() {
	if w.all == nil {
		w.done <- struct{}{}
		return
	}
	select {
	case w.all <- struct{}{}:
	default:
	}
}

type waiterState uint8

const (
	queued waiterState = iota
	sent
	answered
	abandoned
)

func newBatcher[C batchCall, R batchReply](
	addr string, peer *liveness, open func(ctx context.Context) (batchStream[C, R], error),
) *batcher[C, R] {
	ctx, cancel := context.WithCancel(context.Background())
	return &batcher[C, R]{
		addr: addr, liveness: peer, open: open, ctx: ctx, cancel: cancel,
		wake: make(chan struct{}, 1), sent: make(map[uint64]*waiter[C, R]),
		waiters: sync.Pool{New: func() any { return &waiter[C, R]{done: make(chan struct{}, 1)} }},
	}
}

// Call sends c, which stands for about so many bytes, and waits for its reply. If ctx ends first, c may still be read
// afterwards: its slices must never be written to again.
func (g *batcher[C, R]) Call(ctx context.Context, c C, bytes int) (reply R, err error) {
	return g.CallUntil(ctx, time.Time{}, c, bytes)
}

// CallUntil is Call with a deadline that needs no timer of its own.
func (g *batcher[C, R]) CallUntil(ctx context.Context, until time.Time, c C, bytes int) (reply R, err error) {
	if ctx.Err() != nil {
		return reply, wire.Late(ctx, g.addr, false)
	}
	w := g.waiters.Get().(*waiter[C, R])
	w.call, w.bytes, w.until, w.state = c, bytes, until, queued
	if err := g.enqueue(ctx, bytes, w); err != nil {
		return reply, err
	}
	return g.await(ctx, w)
}

// await returns the reply to a call in the queue.
func (g *batcher[C, R]) await(ctx context.Context, w *waiter[C, R]) (reply R, err error) {
	select {
	case <-w.done:
	case <-ctx.Done():
		if was, ok := g.abandon(w); ok {
			return reply, wire.Late(ctx, g.addr, was == sent)
		}
		<-w.done // the reply came at the same moment
	}
	reply, err = w.reply, w.err
	*w = waiter[C, R]{done: w.done}
	g.waiters.Put(w)
	return reply, err
}

// CallAll is Call for several at once, which go in one message if that has room. It tells answer of each as soon as
// that has come, or ctx has ended.
func (g *batcher[C, R]) CallAll(ctx context.Context, calls []C, bytes []int, answer func(i int, reply R, err error)) {
	group, backing, all, sum := make(callGroup, 1), make([]waiter[C, R], len(calls)), make([]*waiter[C, R], len(calls)), 0
	for i := range calls {
		backing[i] = waiter[C, R]{call: calls[i], bytes: bytes[i], all: group}
		all[i] = &backing[i]
		sum += bytes[i]
	}
	if len(calls) == 0 {
		return
	}
	if err := g.enqueue(ctx, sum, all...); err != nil {
		for i := range calls {
			answer(i, backing[i].reply, err)
		}
		return
	}
	for left := len(calls); left > 0; {
		select {
		case <-group:
		case <-ctx.Done():
		}
		late := ctx.Err() != nil
		for i, w := range all {
			if w != nil && g.ended(ctx, w, late) {
				all[i] = nil
				left--
				answer(i, w.reply, w.err)
			}
		}
	}
}

// ended reports whether a call is answered. If it is late, it ends here.
func (g *batcher[C, R]) ended(ctx context.Context, w *waiter[C, R], late bool) bool {
	if late {
		if was, ok := g.abandon(w); ok {
			w.err = wire.Late(ctx, g.addr, was == sent)
		}
		return true
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	return w.state == answered
}

// enqueue waits for room in the queue and puts calls of so many bytes there.
func (g *batcher[C, R]) enqueue(ctx context.Context, bytes int, calls ...*waiter[C, R]) error {
	for {
		g.mu.Lock()
		if g.closed {
			g.mu.Unlock()
			return wire.Interrupted(g.addr, false)
		}
		if len(g.queue) < maxQueuedCalls && (g.bytes == 0 || g.bytes+bytes <= wire.MaxQueuedBytes) {
			break
		}
		if g.dequeued == nil {
			g.dequeued = make(chan struct{})
		}
		dequeued := g.dequeued
		g.mu.Unlock()
		if until := calls[0].until; !until.IsZero() {
			var cancel context.CancelFunc
			ctx, cancel = context.WithDeadline(ctx, until)
			defer cancel()
		}
		select {
		case <-dequeued:
		case <-ctx.Done():
			return wire.Late(ctx, g.addr, false)
		}
	}
	look := len(g.queue) == 0
	g.queue = append(g.queue, calls...)
	g.bytes += bytes
	if !g.watched {
		g.watched = true
		g.watch()
	}
	if !g.timed && !calls[0].until.IsZero() {
		g.timed = true
		time.AfterFunc(lateAfter, g.endLate)
	}
	look, start := look || g.due(), !g.running
	if start {
		g.running = true
		g.tasks.Add(1)
	}
	g.mu.Unlock()
	if start {
		go g.run()
	}
	if look {
		g.wakeSender()
	}
	return nil
}

// due reports whether what is in the queue should be sent now. The caller holds mu.
func (g *batcher[C, R]) due() bool {
	return len(g.queue) > 0 && (len(g.sent) < promptCalls || len(g.queue) >= len(g.sent))
}

// wakeSender makes the sender check the queue.
func (g *batcher[C, R]) wakeSender() {
	select {
	case g.wake <- struct{}{}:
	default:
	}
}

// abandon forgets a call whose caller does not wait any more. It reports false if the result is there already.
func (g *batcher[C, R]) abandon(w *waiter[C, R]) (was waiterState, ok bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	was = w.state
	if was == answered {
		return was, false
	}
	if was == sent {
		delete(g.sent, w.seq)
	}
	// In the queue it keeps its place until the sender comes by: a queue that does not move fills up, and new calls wait
	// for room.
	w.state = abandoned
	return was, true
}

// take moves the first calls of the queue, as many as fit into a message, to those that were sent. held means that it
// left them there to wait for more, which it does not if they have waited long enough.
func (g *batcher[C, R]) take(calls []C, late bool) (_ []C, held bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !late && !g.due() {
		return calls, len(g.queue) > 0
	}
	n, bytes := 0, 0
	for ; n < len(g.queue); n++ {
		w := g.queue[n]
		if w.state != abandoned {
			if len(calls) == wire.MaxBatchCalls || len(calls) > 0 && bytes+w.bytes > wire.MaxBatchBytes {
				break
			}
			bytes += w.bytes
			g.lastSeq++
			w.seq, w.state = g.lastSeq, sent
			w.call.SetSeq(w.seq)
			g.sent[w.seq] = w
			calls = append(calls, w.call)
		}
		g.bytes -= w.bytes
	}
	rest := copy(g.queue, g.queue[n:])
	clear(g.queue[rest:])
	g.queue = g.queue[:rest]
	if g.dequeued != nil && n > 0 {
		close(g.dequeued)
		g.dequeued = nil
	}
	return calls, false
}

// Close ends the stream and every call that waits, and returns when no goroutine is left.
func (g *batcher[C, R]) Close() {
	g.mu.Lock()
	g.closed = true
	g.mu.Unlock()
	g.cancel()
	g.tasks.Wait()
}
