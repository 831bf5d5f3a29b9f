package server

import (
	"runtime"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"

	"github.com/chordkv/chord/rpc/internal/frames"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// replier batches the replies of a stream. Each message carries the replies that were queued while the previous message
// was being sent. An idle replier has no goroutine: the first goroutine to queue a reply becomes the sender.
type replier[R any, P wire.Item[R]] struct {
	stream grpc.ServerStream
	frames *frames.Stream // nil for a gRPC stream, on which every write may block
	plain  bool           // the stream is a gRPC stream of a client
	open   *window        // a call leaves this window when its reply has been sent
	unread *backlog
	sizes  prometheus.Observer // of the messages, in replies; may be nil

	mu      sync.Mutex
	changed sync.Cond // the queue became shorter, or the stream broke
	queue   []pendingReply[R]
	bytes   int  // total size of the replies in queue
	sending bool // a goroutine is the sender
	broken  bool // a write has failed, so no goroutine waits for room

	// These fields belong to the sender, which reuses their memory.
	batch      []pendingReply[R]
	batchBytes int
	message    wire.Batch[R, P]
}

// pendingReply is a reply, with the resources to release once it has been sent.
type pendingReply[R any] struct {
	reply R
	bytes int // approximate encoded size
	held
}

// held lists the resources that a call holds until its reply has been sent or dropped.
type held struct {
	admission admission
	callBytes int    // in the window
	reserved  int    // bytes reserved in the backlog, which the reply's actual size replaces
	sent      func() // releases anything else; may be nil
}

func newReplier[R any, P wire.Item[R]](
	stream grpc.ServerStream, open *window, unread *backlog, sizes prometheus.Observer,
) *replier[R, P] {
	r := &replier[R, P]{stream: stream, frames: frames.StreamOf(stream.Context()), open: open, unread: unread, sizes: sizes}
	r.changed.L = &r.mu
	return r
}

// post queues replies and never blocks. It sends them itself if the socket has room, and otherwise starts a goroutine.
// The queue stays bounded, because a call stays in the window, and its reply in the backlog, until it has been sent.
func (r *replier[R, P]) post(list ...pendingReply[R]) {
	if len(list) == 0 {
		return
	}
	sender := r.enqueue(list, false)
	if !sender {
		return
	}
	if r.frames == nil {
		go r.flush()
		return
	}
	r.take()
	sent := false
	if r.batchBytes <= frames.SmallMessage {
		sent = r.frames.TrySendMsg(&r.message)
	}
	if !sent {
		go r.send()
		return
	}
	r.finish(nil)
}

// reply is like post, for a goroutine that has no other work. It blocks while the queue is full, which happens if the
// caller does not read its replies.
func (r *replier[R, P]) reply(list ...pendingReply[R]) {
	sender := r.enqueue(list, true)
	if sender {
		r.flush()
	}
}

// enqueue queues replies. If wait is true, it first waits for room in the queue. If it returns true, the caller has
// become the sender.
func (r *replier[R, P]) enqueue(list []pendingReply[R], wait bool) (sender bool) {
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
	sender = !r.sending
	r.sending = true
	return sender
}

// flush sends one message, and may block.
func (r *replier[R, P]) flush() {
	// Other replies may be about to arrive, especially for calls from the same message. Yielding lets them join this
	// message, and is nearly free if there are none.
	runtime.Gosched()
	r.take()
	r.send()
}

// take moves as many replies as fit from the queue to the next message.
func (r *replier[R, P]) take() {
	r.mu.Lock()
	n, bytes := 0, 0
	for n < len(r.queue) && n < wire.MaxBatchCalls && (n == 0 || bytes+r.queue[n].bytes <= wire.MaxBatchBytes) {
		bytes += r.queue[n].bytes
		n++
	}
	// The slices trade places, so that only the replies that do not fit are copied.
	r.batch, r.queue = r.queue[:n], append(r.batch[:0], r.queue[n:]...)
	clear(r.batch[n : n+len(r.queue)])
	r.bytes -= bytes
	r.changed.Broadcast()
	r.mu.Unlock()

	r.batchBytes = bytes
	for i := range r.batch {
		r.message.Items = append(r.message.Items, &r.batch[i].reply)
	}
	if r.sizes != nil {
		r.sizes.Observe(float64(n))
	}
}

// send sends the message that take has built, and may block.
func (r *replier[R, P]) send() {
	if !r.plain {
		r.finish(r.stream.SendMsg(&r.message))
		return
	}
	// SendMsg returns when gRPC has queued the message, but its memory is in use until the client has read it.
	var releases []func()
	for i := range r.batch {
		if sent := r.batch[i].sent; sent != nil {
			releases, r.batch[i].sent = append(releases, sent), nil
		}
	}
	r.finish(r.stream.SendMsg(countedAnswer{message: &r.message, backlog: r.unread, sent: func() {
		for _, release := range releases {
			release()
		}
	}}))
}

// finish releases a message whose write has ended with err. If more replies are queued, a new goroutine sends them,
// because the current one may have other work to do.
func (r *replier[R, P]) finish(err error) {
	r.unread.hold(-r.batchBytes)     // if gRPC still buffers the message, countedPool now accounts for it
	var calls, bytes [ignoreCall]int // by admission
	for i := range r.batch {
		calls[r.batch[i].admission]++
		bytes[r.batch[i].admission] += r.batch[i].callBytes
		if sent := r.batch[i].sent; sent != nil {
			sent()
		}
	}
	for a := admitCall; a < ignoreCall; a++ {
		if calls[a] > 0 {
			r.open.leave(a, calls[a], bytes[a])
		}
	}
	for _, reply := range r.message.Items {
		reply.Release()
	}
	clear(r.batch)
	clear(r.message.Items)
	r.message.Items = r.message.Items[:0]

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
