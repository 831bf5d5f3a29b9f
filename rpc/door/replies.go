package door

import (
	"errors"
	"os"
	"sync"
	"time"
)

const (
	// maxUnread is what a client may leave unread before no more of its commands are carried out.
	maxUnread = 32 << 20
	// piece is written with one deadline: who reads slowly is not taken for one who does not read.
	piece = 256 << 10
)

// replies are what a client has not read yet. Clients write a whole pipeline before they read, so the connection reads
// on while they wait.
type replies struct {
	socket  *socket
	memory  *Memory
	metrics *Metrics

	mu           sync.Mutex
	fewer        sync.Cond
	queue        []*buffer
	bytes        int
	writing      bool          // a goroutine is at the queue
	err          error         // nothing can be written any more
	cut          bool          // because the client has not read for too long
	writeTimeout time.Duration // with a client that reads nothing
}

func (r *replies) init(s *socket, m *Memory, metrics *Metrics) {
	r.socket, r.memory, r.metrics = s, m, metrics
	r.fewer.L, r.writeTimeout = &r.mu, stallTimeout
}

// send writes what the client takes at once, and has the rest written. The buffer is not the caller's any more.
func (r *replies) send(b *buffer) {
	r.metrics.sent(len(b.bytes))
	r.mu.Lock()
	defer r.mu.Unlock()
	n := 0
	if !r.writing && r.err == nil && len(b.bytes) > 0 {
		n, r.err = r.socket.writeNow(b.bytes)
	}
	if r.err != nil || n == len(b.bytes) {
		b.recycle()
		return
	}
	// The buffer is kept whole until all of it is written, so all of it counts.
	r.put(b, n)
}

// put has a buffer written behind the others, of which so many bytes are written. The caller holds the lock.
func (r *replies) put(b *buffer, written int) {
	r.queue = append(r.queue, b)
	r.bytes += b.size()
	if b.notice != nil && b.notice.waiting.Add(1) > 1 {
		r.memory.hold(perNotice) // others hold its bytes
	} else {
		r.memory.hold(b.size())
	}
	if !r.writing {
		r.writing = true
		go r.write(written)
	}
}

// drop lets go of a buffer. The caller holds the lock.
func (r *replies) drop(b *buffer) {
	r.bytes -= b.size()
	if b.notice != nil && b.notice.waiting.Add(-1) > 0 {
		r.memory.hold(-perNotice)
	} else {
		r.memory.hold(-b.size())
	}
}

// write writes the queue, of whose first buffer some has been written, until nothing is left or the client has taken
// nothing for too long.
func (r *replies) write(done int) {
	for {
		r.mu.Lock()
		if r.err != nil {
			for _, b := range r.queue {
				r.drop(b)
				b.recycle()
			}
			r.queue = nil
		}
		if len(r.queue) == 0 {
			r.writing, r.queue = false, nil
			_ = r.socket.SetWriteDeadline(time.Time{})
			r.fewer.Broadcast()
			r.mu.Unlock()
			return
		}
		b := r.queue[0]
		r.mu.Unlock()

		err := r.writeAll(b.bytes[done:])
		done = 0

		r.mu.Lock()
		r.queue = r.queue[1:]
		r.drop(b)
		if r.err = err; errors.Is(err, os.ErrDeadlineExceeded) {
			r.cut = true
			r.metrics.cut()
			_ = r.socket.Close()
		}
		r.fewer.Broadcast()
		r.mu.Unlock()
		b.recycle()
	}
}

func (r *replies) writeAll(b []byte) error {
	for len(b) > 0 {
		r.mu.Lock()
		_ = r.socket.SetWriteDeadline(time.Now().Add(r.writeTimeout))
		r.mu.Unlock()
		n, err := r.socket.Write(b[:min(piece, len(b))])
		if err != nil {
			return err
		}
		b = b[n:]
	}
	return nil
}

// shortenTimeout gives the client only lingerTimeout to read its replies, because the server is stopping.
func (r *replies) shortenTimeout() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.writeTimeout = lingerTimeout; r.writing {
		_ = r.socket.SetWriteDeadline(time.Now().Add(lingerTimeout))
	}
}

// wait blocks while too much is unread. It reports false if the client was cut off for that: nobody is served any more.
// One who has closed is, as it may have sent its last commands without waiting for the replies.
func (r *replies) wait() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for r.bytes > maxUnread || r.bytes > 0 && !r.memory.allows(r.bytes) {
		r.fewer.Wait()
	}
	return !r.cut
}

// flush blocks until all is written, or cannot be.
func (r *replies) flush() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for r.writing {
		r.fewer.Wait()
	}
}
