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
func (b *batcher[C, R]) Call(ctx context.Context, c C, bytes int) (reply R, err error) {
	return b.CallUntil(ctx, time.Time{}, c, bytes)
}

// CallUntil is Call with a deadline that needs no timer of its own.
func (b *batcher[C, R]) CallUntil(ctx context.Context, until time.Time, c C, bytes int) (reply R, err error) {
	if ctx.Err() != nil {
		return reply, wire.Late(ctx, b.addr, false)
	}
	w := b.waiters.Get().(*waiter[C, R])
	w.call, w.bytes, w.until, w.state = c, bytes, until, queued
	if err := b.enqueue(ctx, bytes, w); err != nil {
		return reply, err
	}
	return b.await(ctx, w)
}

// await returns the reply to a call in the queue.
func (b *batcher[C, R]) await(ctx context.Context, w *waiter[C, R]) (reply R, err error) {
	select {
	case <-w.done:
	case <-ctx.Done():
		was, ok := b.abandon(w)
		if ok {
			return reply, wire.Late(ctx, b.addr, was == sent)
		}
		<-w.done // the reply came at the same moment
	}
	reply, err = w.reply, w.err
	*w = waiter[C, R]{done: w.done}
	b.waiters.Put(w)
	return reply, err
}

// CallAll is Call for several at once, which go in one message if that has room. It tells answer of each as soon as
// that has come, or ctx has ended.
func (b *batcher[C, R]) CallAll(ctx context.Context, calls []C, bytes []int, answer func(i int, reply R, err error)) {
	group := make(callGroup, 1)
	backing := make([]waiter[C, R], len(calls))
	all := make([]*waiter[C, R], len(calls))
	sum := 0
	for i := range calls {
		backing[i] = waiter[C, R]{call: calls[i], bytes: bytes[i], all: group}
		all[i] = &backing[i]
		sum += bytes[i]
	}
	if len(calls) == 0 {
		return
	}
	if err := b.enqueue(ctx, sum, all...); err != nil {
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

// finished reports whether a call is answered. If it is late, it ends here.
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

// enqueue waits for room in the queue and puts calls of so many bytes there.
func (b *batcher[C, R]) enqueue(ctx context.Context, bytes int, calls ...*waiter[C, R]) error {
	for {
		b.mu.Lock()
		if b.closed {
			b.mu.Unlock()
			return wire.Interrupted(b.addr, false)
		}
		fits := b.bytes == 0 || b.bytes+bytes <= wire.MaxQueuedBytes
		if len(b.queue) < maxQueuedCalls && fits {
			break // with the lock held
		}
		if b.dequeued == nil {
			b.dequeued = make(chan struct{})
		}
		dequeued := b.dequeued
		b.mu.Unlock()
		if until := calls[0].until; !until.IsZero() {
			var cancel context.CancelFunc
			ctx, cancel = context.WithDeadline(ctx, until)
			defer cancel()
		}
		select {
		case <-dequeued:
		case <-ctx.Done():
			return wire.Late(ctx, b.addr, false)
		}
	}
	wasEmpty := len(b.queue) == 0
	b.queue = append(b.queue, calls...)
	b.bytes += bytes
	if !b.watched {
		b.watched = true
		b.watch()
	}
	if !b.timed && !calls[0].until.IsZero() {
		b.timed = true
		time.AfterFunc(expiryInterval, b.expireCalls)
	}
	wake := wasEmpty || b.due() // the first call in the queue starts the sender's maxHold timer
	start := !b.running
	if start {
		b.running = true
		b.tasks.Add(1)
	}
	b.mu.Unlock()
	if start {
		go b.run()
	}
	if wake {
		b.wakeSender()
	}
	return nil
}

// due reports whether what is in the queue should be sent now. The caller holds mu.
func (b *batcher[C, R]) due() bool {
	return len(b.queue) > 0 && (len(b.sent) < promptCalls || len(b.queue) >= len(b.sent))
}

// wakeSender makes the sender check the queue.
func (b *batcher[C, R]) wakeSender() {
	select {
	case b.wake <- struct{}{}:
	default:
	}
}

// abandon forgets a call whose caller does not wait any more. It reports false if the result is there already.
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
	// In the queue it keeps its place until the sender comes by: a queue that does not move fills up, and new calls wait
	// for room.
	w.state = abandoned
	return was, true
}

// take moves the first calls of the queue, as many as fit into a message, to those that were sent. held means that it
// left them there to wait for more, which it does not if they have waited long enough.
func (b *batcher[C, R]) take(calls []C, late bool) (_ []C, held bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !late && !b.due() {
		return calls, len(b.queue) > 0
	}
	n, bytes := 0, 0
	for ; n < len(b.queue); n++ {
		w := b.queue[n]
		if w.state != abandoned {
			tooLarge := len(calls) > 0 && bytes+w.bytes > wire.MaxBatchBytes
			if len(calls) == wire.MaxBatchCalls || tooLarge {
				break
			}
			bytes += w.bytes
			b.lastSeq++
			w.seq, w.state = b.lastSeq, sent
			w.call.SetSeq(w.seq)
			b.sent[w.seq] = w
			calls = append(calls, w.call)
		}
		b.bytes -= w.bytes
	}
	rest := copy(b.queue, b.queue[n:])
	clear(b.queue[rest:])
	b.queue = b.queue[:rest]
	if b.dequeued != nil && n > 0 {
		close(b.dequeued)
		b.dequeued = nil
	}
	return calls, false
}

// Close ends the stream and every call that waits, and returns when no goroutine is left.
func (b *batcher[C, R]) Close() {
	b.mu.Lock()
	b.closed = true
	b.mu.Unlock()
	b.cancel()
	b.tasks.Wait()
}
