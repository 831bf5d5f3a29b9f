package rawio

import (
	"errors"
	"sync"
	"sync/atomic"
	"syscall"
)

// maxQueued bounds the bytes that a connection queues. A user that calls Flush after each write stays below it.
const maxQueued = 1 << 20

var errQueueFull = errors.New("the peer does not read from the connection")

// queue holds the bytes that Write has accepted, but the socket has not.
type queue struct {
	enabled atomic.Bool

	mu     sync.Mutex // never held while waiting for the socket
	unsent []byte

	// The argument and the results of attempt are fields, so that a write allocates no closure.
	attempt func(fd uintptr)
	bytes   []byte
	done    int
	err     error
}

// QueueWrites makes Write queue the bytes that the socket does not accept at once, instead of waiting. A TLS
// connection, which cannot resume a partial write, can then be written without blocking too. After each write, the
// caller must call Flush if Queued reports true.
func (c *conn) QueueWrites() {
	q := &c.queue
	q.attempt = func(fd uintptr) { q.done, q.err = Write(fd, q.bytes) }
	q.enabled.Store(true)
}

func (c *conn) writeOrQueue(b []byte) (int, error) {
	q := &c.queue
	q.mu.Lock()
	defer q.mu.Unlock()
	rest := b
	if len(q.unsent) == 0 {
		q.bytes, q.done, q.err = b, 0, nil
		err := c.raw.Control(q.attempt) // unlike RawConn.Write, Control does not wait for a concurrent Flush
		q.bytes = nil
		if err == nil && q.err == nil {
			return q.done, nil
		}
		if q.err != syscall.EAGAIN {
			return q.done, c.opError("write", err, q.err)
		}
		rest = b[q.done:]
	}
	if len(q.unsent)+len(rest) > maxQueued {
		return len(b) - len(rest), errors.Join(errQueueFull, c.Close())
	}
	q.unsent = append(q.unsent, rest...)
	return len(b), nil
}

// Queued reports whether Write has queued bytes that Flush must send.
func (c *conn) Queued() bool {
	c.queue.mu.Lock()
	defer c.queue.mu.Unlock()
	return len(c.queue.unsent) > 0
}

// Flush waits until the socket has accepted all queued bytes.
func (c *conn) Flush() error {
	q := &c.queue
	var errno error
	err := c.raw.Write(func(fd uintptr) (finished bool) {
		q.mu.Lock()
		defer q.mu.Unlock()
		var n int
		n, errno = Write(fd, q.unsent)
		q.unsent = q.unsent[n:]
		if len(q.unsent) == 0 {
			q.unsent = nil
		}
		return errno != syscall.EAGAIN
	})
	return c.opError("write", err, errno)
}
