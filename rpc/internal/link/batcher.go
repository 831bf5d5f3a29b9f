package link

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/internal/contract/recycle"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// Limits of a batcher.
const (
	maxQueuedCalls = 4096 // calls waiting to be sent; further callers block
)

// batchStream is the caller's side of a Batch method. Each message carries several calls or several replies. One
// goroutine at a time sends, and another receives.
type batchStream[C, R any] interface {
	server() *Hosted          // nil unless a certificate identifies the server
	framesConn() *countedConn // nil for a gRPC stream
	send(calls []C) error
	trySend(calls []C) bool // like send, but reports false instead of blocking
	recv() ([]R, error)
}

// batchCall is a call in a batch.
type batchCall interface {
	Head() *wire.Header
	For() ring.ID     // the virtual node that the call is addressed to
	SmallReply() bool // whether the reply cannot contain a value
}

// batchReply is a reply in a batch.
type batchReply interface{ Head() *wire.Header }

// batcher combines concurrent calls to one peer into the messages of one stream. A message costs much more than a call
// in it, so a busy stream carries few, large messages; see Pace. The first call opens the stream. If the stream breaks,
// the next call opens a new one. A batcher without a stream runs no goroutine.
//
// Unless the error of a failed call wraps ErrNotSent, the peer may have received the call.
type batcher[C batchCall, R batchReply] struct {
	addr      string
	open      func(ctx context.Context) (batchStream[C, R], error)
	ctx       context.Context // the parent of every stream's context
	cancel    context.CancelFunc
	tasks     sync.WaitGroup
	waiters   sync.Pool
	wake      chan struct{} // buffered; tells the sender to check the queue
	liveness  *liveness     // shared with the other users of the link
	emptyCall func() C      // returns a call for use as a ping
	starts    recycle.Values[started[C, R]]
	sharing[C, R]

	onProgress   func()       // may be nil
	overdueBytes atomic.Int64 // see maxOverdueBytes

	// detach moves a reply out of the memory that the stream reuses for its next message. It is nil if there is no need.
	detach func(reply R) R

	mu      sync.Mutex // guards the fields below; never held while blocking
	closed  bool
	running bool          // a goroutine is opening the stream or sending on it
	watched bool          // a liveness check is scheduled
	timed   bool          // a check for expired calls is scheduled
	conn    *countedConn  // see setOutlet
	out     *outlet[C, R] // nil unless the stream is open
	pendingCalls[C, R]
}

// pendingCalls holds the calls of a batcher that have no result yet.
type pendingCalls[C batchCall, R batchReply] struct {
	queue    []*waiter[C, R] // calls that have not been sent, including abandoned ones
	bytes    int             // total size of the calls in queue
	pace     Pace            // the most urgent pace among the calls in queue
	dequeued chan struct{}   // closed when the queue has space again; nil if no caller is blocked

	sent    map[uint64]*waiter[C, R]
	grace   time.Time // until when progress extends the calls that have not been sent
	lastSeq uint64
	oldest  uint64 // the first message with a reply since expireCalls last ran; 0 if there is none
	awaited uint64 // the first Gathered call in the last message that had any; 0 once the peer has replied to one
}

// waiter tracks one call. Its state changes only under the batcher's lock. The goroutine that marks it as answered must
// also set the result and call wake.
type waiter[C batchCall, R batchReply] struct {
	call    C
	bytes   int
	until   time.Time     // the deadline; zero if only the caller's context limits the call
	latest  time.Time     // nothing extends the call beyond this time
	grace   time.Time     // until when progress extends the call, once it has been sent
	message uint64        // the number of its message in the stream, counted from 1
	renewal time.Duration // see renew
	seq     uint64
	state   waiterState
	reply   R
	err     error
	done    chan struct{} // buffered
	all     callGroup     // nil if the call was made alone
	pace    Pace
	started *started[C, R] // nil unless the call comes from Start
	index   int            // the position among the calls of Start
}

// callGroup signals the one goroutine that waits for a group of calls.
type callGroup chan struct{} // buffered; signals that at least one call may have been answered

// wake passes the call's result to its callback, or wakes the goroutine that waits for it. The caller holds no lock.
func (w *waiter[C, R]) wake() {
	if w.started != nil {
		w.started.deliver(w)
		return
	}
	if w.all == nil {
		w.done <- struct{}{}
		return
	}
	select {
	case w.all <- struct{}{}:
	default:
	}
}

// waiterState is the progress of a call. A call is abandoned when its caller stops waiting before there is a result.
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
		wake: make(chan struct{}, 1), pendingCalls: pendingCalls[C, R]{sent: make(map[uint64]*waiter[C, R])},
		waiters: sync.Pool{New: func() any { return &waiter[C, R]{done: make(chan struct{}, 1)} }},
	}
}

// Call sends c and waits for its reply. bytes is the approximate encoded size of c. If ctx ends first, the sender may
// still read c after Call has returned, so the caller must never modify the slices in c again.
func (b *batcher[C, R]) Call(ctx context.Context, c C, bytes int) (reply R, err error) {
	return b.CallUntil(ctx, time.Time{}, time.Time{}, c, bytes)
}

// CallUntil is like Call, but also fails the call at the given deadline. That is cheaper than a context with a
// deadline, because all calls share one timer; see expireCalls. While the stream reports progress or answers earlier
// calls, the call may wait until latest instead.
func (b *batcher[C, R]) CallUntil(ctx context.Context, until, latest time.Time, c C, bytes int) (reply R, err error) {
	b = b.carrier(1, bytes, func(int) C { return c })
	w := b.waiters.Get().(*waiter[C, R])
	w.call, w.bytes, w.until, w.latest, w.state, w.pace = c, bytes, until, latest, queued, balanced
	if latest.After(until) && c.SmallReply() {
		w.renewal = time.Until(until) / 2
	}
	if err := b.enqueue(ctx, bytes, w); err != nil {
		return reply, err
	}
	return b.await(ctx, w)
}

// await waits for the result of an enqueued call.
func (b *batcher[C, R]) await(ctx context.Context, w *waiter[C, R]) (reply R, err error) {
	select {
	case <-w.done:
	case <-ctx.Done():
		done := b.outlive(ctx, w, w.done)
		if done {
			break
		}
		was, ok := b.abandon(w)
		if ok {
			return reply, wire.Late(ctx, b.addr, was == sent)
		}
		<-w.done // the result arrived just as ctx ended
	}
	reply, err = w.reply, w.err
	*w = waiter[C, R]{done: w.done}
	b.waiters.Put(w)
	return reply, err
}

// CallAll is like Call for several calls, which share one message if they fit. It invokes answer once for each call, as
// soon as the call has a result or ctx has ended.
func (b *batcher[C, R]) CallAll(ctx context.Context, calls []C, bytes []int, answer func(i int, reply R, err error)) {
	group := make(callGroup, 1)
	backing := make([]waiter[C, R], len(calls))
	all := make([]*waiter[C, R], len(calls))
	sum := 0
	for i := range calls {
		backing[i] = waiter[C, R]{call: calls[i], bytes: bytes[i], all: group, pace: balanced}
		all[i] = &backing[i]
		sum += bytes[i]
	}
	if len(calls) == 0 {
		return
	}
	b = b.carrier(len(calls), sum, func(i int) C { return calls[i] })
	if err := b.enqueue(ctx, sum, all...); err != nil {
		for i := range calls {
			answer(i, backing[i].reply, err)
		}
		return
	}
	last := len(all) - 1 // the last call without a result, which progress extends the longest
	for left := len(calls); left > 0; {
		late := false
		select {
		case <-group:
		case <-ctx.Done():
			for all[last] == nil {
				last--
			}
			late = !b.outlive(ctx, all[last], group)
		}
		for i, w := range all {
			if w == nil {
				continue // already delivered
			}

			done := b.finished(ctx, w, late)
			if done {
				all[i] = nil
				left--
				answer(i, w.reply, w.err)
			}
		}
	}
}

// finished reports whether a call has a result. If late is true, a call without a result is abandoned and gets the
// error of ctx as its result.
func (b *batcher[C, R]) finished(ctx context.Context, w *waiter[C, R], late bool) bool {
	if late {
		was, ok := b.abandon(w)
		if ok {
			w.err = wire.Late(ctx, b.addr, was == sent)
		}
		return true
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return w.state == answered
}

// enqueue waits until the queue has room, and then appends the calls, whose total size is bytes. An empty queue accepts
// calls of any size, because a very large call could otherwise never be sent.
func (b *batcher[C, R]) enqueue(ctx context.Context, bytes int, calls ...*waiter[C, R]) error {
	if ctx.Err() != nil {
		extended := b.extendNow(ctx, calls[0]) // an RPC may consist of several calls in sequence
		if !extended {
			return wire.Late(ctx, b.addr, false)
		}
	}
	for {
		b.mu.Lock()
		if b.closed {
			b.mu.Unlock()
			return wire.Interrupted(b.addr, false)
		}
		if b.hasRoom(bytes) {
			break // with the lock held
		}
		if b.dequeued == nil {
			b.dequeued = make(chan struct{})
		}
		dequeued := b.dequeued
		b.mu.Unlock()
		inTime := b.awaitRoom(ctx, calls[0], bytes, dequeued)
		if !inTime {
			return wire.Late(ctx, b.addr, false)
		}
	}
	b.queue = append(b.queue, calls...)
	b.enqueued(calls[0], bytes)
	due := b.dueOrHeld()
	b.mu.Unlock()
	if due {
		b.wakeSender()
	}
	return nil
}

// hasRoom reports whether the queue accepts calls of the given total size. The caller holds mu.
func (b *batcher[C, R]) hasRoom(bytes int) bool {
	return len(b.queue) < maxQueuedCalls && (b.bytes == 0 || b.bytes+bytes <= wire.MaxQueuedBytes)
}

// enqueued accounts for calls that have been appended to the queue, and opens the stream if necessary. The calls have
// the given total size, and the same pace and deadline as first. The caller holds mu.
func (b *batcher[C, R]) enqueued(first *waiter[C, R], bytes int) {
	b.bytes += bytes
	b.pace = max(b.pace, first.pace)
	if !b.watched {
		b.watched = true
		b.watch()
	}
	if !b.timed && first.expires() {
		b.timed = true
		time.AfterFunc(expiryInterval, b.expireCalls)
	}
	if !b.running {
		b.running = true
		b.tasks.Go(b.run)
	}
}

// wakeSender makes the sender check the queue.
func (b *batcher[C, R]) wakeSender() {
	select {
	case b.wake <- struct{}{}:
	default:
	}
}

// abandon drops a call whose caller has stopped waiting, and returns the call's previous state. It reports false if the
// call already has a result.
func (b *batcher[C, R]) abandon(w *waiter[C, R]) (was waiterState, ok bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	was = w.state
	if was == answered {
		return was, false
	}
	if was == sent {
		delete(b.sent, w.seq)
	}
	// A queued call keeps its place until the sender reaches it. If the sender is stuck, the queue therefore fills up,
	// and new calls block in enqueue.
	w.state = abandoned
	return was, true
}

// Close closes the stream, fails all pending calls, and waits for the batcher's goroutines to exit.
func (b *batcher[C, R]) Close() {
	if b.shared != nil {
		b.shared.Close()
	}
	b.mu.Lock()
	b.closed = true
	b.mu.Unlock()
	b.cancel()
	b.tasks.Wait()
}
