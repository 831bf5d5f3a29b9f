package server

import (
	"runtime"
	"sync"

	"github.com/chordkv/chord/rpc/internal/wire"
)

// replier gathers the replies of a batch stream into messages: whatever was answered while the message before was being
// sent. An idle one has no goroutine: whoever has a reply while nobody sends becomes the sender.
type replier[R any] struct {
	open    *window // which the calls leave with their replies
	unread  *backlog
	write   func(replies []*R) error
	observe func(replies int)

	mu      sync.Mutex
	changed sync.Cond // the queue became shorter, or the stream broke
	queue   []pendingReply[R]
	bytes   int  // of the queue
	sending bool // someone is in flush
	broken  bool // the stream is gone: what is written goes nowhere

	// Owned by flush, kept for the next time.
	batch   []pendingReply[R]
	message []*R
}

type pendingReply[R any] struct {
	reply    R
	bytes    int // in a message, about
	enter    admission
	held     int // bytes of the window, given back when the reply is on its way, or cannot be sent any more
	reserved int // bytes held of what is unread, in whose place the reply comes
}

func newReplier[R any](open *window, unread *backlog, write func([]*R) error, observe func(int)) *replier[R] {
	r := &replier[R]{open: open, unread: unread, write: write, observe: observe}
	r.changed.L = &r.mu
	return r
}

// reply queues replies and, if nobody else does, sends. It waits while the queue is full because the caller at the
// other end does not read.
func (r *replier[R]) reply(list ...pendingReply[R]) {
	mustFlush := r.enqueue(list, true)
	if mustFlush {
		r.flush()
	}
}

// enqueue queues replies. If wait is true, it first waits for room in the queue. If it returns true, nobody is sending
// and the caller must run flush.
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

// flush sends one message. If there are more replies by then, another goroutine goes on: this one may have work of its
// own.
func (r *replier[R]) flush() {
	// Others are about to have replies too, most of all those whose calls came in the same message. Let them go first: it
	// costs nothing if there are none.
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
	r.unread.hold(-bytes) // what was written counts by itself until it is sent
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

// leave gives back what the calls held whose replies were sent.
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
