package door

import (
	"net"
	"slices"
	"sync/atomic"
)

// Notice is a push message, such as a pub/sub message. All recipients of the message share one copy in memory.
type Notice struct {
	bytes   []byte
	waiting atomic.Int32 // clients that have not read it
}

// NewNotice returns a Notice with the given content, which must not be modified afterward.
func NewNotice(bytes []byte) *Notice { return &Notice{bytes: bytes} }

// Teller is a connection on which the server can send push messages to the client.
type Teller interface {
	net.Conn
	// Tell queues a push message and returns without blocking. The message is sent after all earlier replies, and never
	// in the middle of a reply. The client is disconnected if its unread backlog exceeds 32 MiB or the connection's
	// memory quota (see [Memory]).
	Tell(n *Notice)
}

var _ Teller = (*conn)(nil)

// Tell implements Teller.
func (c *conn) Tell(n *Notice) {
	r := &c.replies
	r.mu.Lock()
	defer r.mu.Unlock()
	r.addNotice(n)
	r.sendPending()
}

// OnReplied sets a function that is called after replies have been sent or queued, so that a push message can follow
// them. all says that every command so far has been answered. The function may be nil. It may call Tell, but must not
// wait for anything that uses another connection. Only the session may call OnReplied.
func (c *conn) OnReplied(f func(all bool)) { c.onReplied = f }

func (c *conn) replied(all bool) {
	if c.onReplied != nil {
		c.onReplied(all)
	}
}

// The limits of a batch of notices. A larger notice is a batch of its own.
const (
	maxBatchBytes   = min(smallBuffer, maxDirectTLS)
	maxBatchNotices = 256
)

// The memory of a queued notice, besides its bytes.
const (
	perNotice    = 48
	perRecipient = 16 // a pointer in a slice that may be half empty
)

// noticeBatch is consecutive notices for one client, which are sent with one write.
type noticeBatch struct {
	list   []*Notice
	length int // in bytes
}

func (b *noticeBatch) fits(n *Notice) bool {
	return len(b.list) < maxBatchNotices && b.length+len(n.bytes) <= maxBatchBytes
}

func (b *noticeBatch) add(n *Notice) {
	b.list, b.length = append(b.list, n), b.length+len(n.bytes)
}

// join passes the bytes of the batch to use, which must not keep them.
func (b *noticeBatch) join(use func(bytes []byte)) {
	if len(b.list) == 1 {
		use(b.list[0].bytes)
		return
	}
	joined := getBuffer()
	defer joined.recycle()
	for _, n := range b.list {
		joined.bytes = append(joined.bytes, n.bytes...)
	}
	use(joined.bytes)
}

// retain records that the notice is queued for another client, and returns the memory that this adds.
func (n *Notice) retain() int {
	if waiting := n.waiting.Add(1); waiting > 1 {
		return perRecipient
	}
	return perRecipient + perNotice + len(n.bytes)
}

// release undoes retain, and returns the memory that this frees.
func (n *Notice) release() int {
	if waiting := n.waiting.Add(-1); waiting > 0 {
		return perRecipient
	}
	return perRecipient + perNotice + len(n.bytes)
}

// The caller of the following methods holds the lock.

// addNotice adds a notice to the pending batch or, if the client is behind, to the queue. A full batch is written by
// the caller, so that a publisher cannot outrun the server's own writes.
func (r *replies) addNotice(n *Notice) {
	if !r.pending.fits(n) {
		r.sendPending()
	}
	switch {
	case r.err != nil:
	case r.writing:
		r.queueNotice(n)
	default:
		r.pending.add(n)
		if r.pending.length >= maxBatchBytes {
			r.sendPending()
		}
	}
}

// sendPending writes as much of the pending batch as it can without blocking, and queues the rest.
func (r *replies) sendPending() {
	if len(r.pending.list) == 0 {
		return
	}
	batch, written := r.pending, 0
	r.pending = noticeBatch{}
	r.metrics.sent(batch.length)
	batch.join(func(bytes []byte) { written, r.err = r.socket.writeNow(bytes) })
	if r.err == nil && (written < batch.length || r.socket.behind()) {
		r.put(&buffer{notices: batch}, written)
		r.limitBacklog()
	}
}

// queueNotice appends a notice to the queue. It leaves the first buffer alone, which the writer uses without the lock.
func (r *replies) queueNotice(n *Notice) {
	r.metrics.sent(len(n.bytes))
	last := len(r.queue) - 1
	extends := last > 0 && r.queue[last].notices.list != nil && r.queue[last].notices.fits(n)
	if !extends {
		r.put(new(buffer), 0)
		last++
	}
	r.queue[last].notices.add(n)
	r.bytes += len(n.bytes)
	r.memory.hold(n.retain())
	r.limitBacklog()
}

// limitBacklog disconnects a client that has too many unread notices. Unlike replies, they cannot be held back.
func (r *replies) limitBacklog() {
	if r.full() {
		r.cutOff()
	}
}

// cutOff disconnects the client, and sends it nothing more.
func (r *replies) cutOff() {
	r.cut, r.err, r.pending = true, net.ErrClosed, noticeBatch{}
	r.metrics.cut()
	r.socket.abort()
	// Until the writer runs again, a publisher would disconnect other clients for this memory. The writer may be using the
	// first buffer.
	if len(r.queue) > 1 {
		for _, b := range r.queue[1:] {
			r.drop(b)
			b.recycle()
		}
		r.queue = slices.Delete(r.queue, 1, len(r.queue))
	}
}
