package door

import (
	"net"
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
func (c *conn) Tell(n *Notice) { c.replies.tell(n) }

// OnReplied sets a function that is called after replies have been sent or queued, so that a push message can follow
// them. all says that every command so far has been answered. The function may be nil. It may call Tell, but must not
// wait for anything that uses another connection; see finishRuns. Only the session may call OnReplied.
func (c *conn) OnReplied(f func(all bool)) { c.onReplied = f }

func (c *conn) replied(all bool) {
	if c.onReplied != nil {
		c.onReplied(all)
	}
}

// perNotice is what it takes, besides its bytes, that a notice waits for a client. It does so for each.
const perNotice = 100

// size returns how many bytes count for a buffer.
func (b *buffer) size() int {
	if b.notice != nil {
		return len(b.bytes) + perNotice
	}
	return len(b.bytes)
}

func (r *replies) tell(n *Notice) {
	r.metrics.sent(len(n.bytes))
	r.mu.Lock()
	defer r.mu.Unlock()
	written := 0
	if !r.writing && r.err == nil {
		written, r.err = r.socket.writeNow(n.bytes)
	}
	if r.err != nil || written == len(n.bytes) && !r.socket.behind() {
		return
	}
	r.put(&buffer{bytes: n.bytes, notice: n}, written)
	if r.bytes > maxUnread || !r.memory.allows(r.bytes) {
		r.cut, r.err = true, net.ErrClosed
		r.metrics.cut()
		r.socket.abort()
	}
}
