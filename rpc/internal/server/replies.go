package server

import (
	"runtime"
	"sync"

	"github.com/chordkv/chord/rpc/internal/wire"
)

// replier batches the replies of a stream. Each message carries the replies that were queued while the previous message
// was being sent. An idle replier has no goroutine: the first goroutine to queue a reply becomes the sender.
type replier[R any] struct {
	open    *window // a call leaves this window when its reply has been sent
	unread  *backlog
	write   func(replies []*R) error
	observe func(replies int)

	mu      sync.Mutex
	changed sync.Cond // the queue became shorter, or the stream broke
	queue   []pendingReply[R]
	bytes   int  // total size of the replies in queue
	sending bool // a goroutine is running flush, or is about to
	broken  bool // a write has failed, so enqueue no longer waits

	// These buffers belong to flush, which reuses them.
	batch   []pendingReply[R]
	message []*R
}

// pendingReply is a reply, with the resources to release once it has been sent.
type pendingReply[R any] struct {
	reply    R
	bytes    int // approximate encoded size
	enter    admission
	held     int // the call's bytes in the window, released when the reply has been sent or dropped
	reserved int // bytes reserved in the backlog, which the reply's actual size replaces
}

func newReplier[R any](open *window, unread *backlog, write func([]*R) error, observe func(int)) *replier[R] {
	r := &replier[R]{open: open, unread: unread, write: write, observe: observe}
	r.changed.L = &r.mu
	return r
}

// reply queues replies, and sends them unless another goroutine is already sending. It blocks while the queue is full,
// which happens if the caller does not read its replies.
func (r *replier[R]) reply(list ...pendingReply[R]) {
	mustFlush := r.enqueue(list, true)
	if mustFlush {
		r.flush()
	}
}

// enqueue queues replies. If wait is true, it first waits for room in the queue. If it returns true, the caller has
// become the sender and must run flush.
func (r *replier[R]) enqueue(list []pendingReply[R], wait bool) (flush bool) {
	reserved, bytes, longest := 0, 0, 0
	for i := range list {
		reserved += list[i].reserved
		bytes += list[i].bytes
		longest = max(longest, list[i].bytes)
	}
	r.unread.answered(reserved, bytes, longest)
	r.mu.Lock()
	defer r.mu.Unlock()
	for wait && r.bytes > wire.MaxQueuedBytes && r.sending && !r.broken {
		r.changed.Wait()
	}
	r.queue = append(r.queue, list...)
	r.bytes += bytes
	flush = !r.sending
	r.sending = true
	return flush
}

// flush sends one message. If more replies are queued afterward, a new goroutine sends them, because the current one
// may have other work to do.
func (r *replier[R]) flush() {
	// Other replies may be about to arrive, especially for calls from the same message. Yielding lets them join this
	// message, and is nearly free if there are none.
	runtime.Gosched()
	r.mu.Lock()
	n, bytes := 0, 0
	for n < len(r.queue) && n < wire.MaxBatchCalls && (n == 0 || bytes+r.queue[n].bytes <= wire.MaxBatchBytes) {
		bytes += r.queue[n].bytes
		n++
	}
	r.batch = append(r.batch[:0], r.queue[:n]...)
	rest := copy(r.queue, r.queue[n:])
	clear(r.queue[rest:])
	r.queue = r.queue[:rest]
	r.bytes -= bytes
	r.changed.Broadcast()
	r.mu.Unlock()

	for i := range r.batch {
		r.message = append(r.message, &r.batch[i].reply)
	}
	if r.observe != nil {
		r.observe(n)
	}
	err := r.write(r.message)
	r.unread.hold(-bytes) // if gRPC still buffers the message, countedPool now accounts for it
	r.leave()
	clear(r.batch)
	clear(r.message)
	r.message = r.message[:0]

	r.mu.Lock()
	r.broken = r.broken || err != nil
	r.sending = len(r.queue) > 0
	more := r.sending
	r.changed.Broadcast()
	r.mu.Unlock()
	if more {
		go r.flush()
	}
}

// leave removes the calls whose replies have been sent from the window.
func (r *replier[R]) leave() {
	var calls, bytes [ignoreCall]int // by admission
	for i := range r.batch {
		calls[r.batch[i].enter]++
		bytes[r.batch[i].enter] += r.batch[i].held
	}
	for a := admitCall; a < ignoreCall; a++ {
		if calls[a] > 0 {
			r.open.leave(a, calls[a], bytes[a])
		}
	}
}
