package door

import (
	"cmp"
	"errors"
	"os"
	"sync"
	"time"
)

const (
	// maxUnread is how many reply bytes a client may leave unread before its commands are paused.
	maxUnread = 32 << 20
	// piece is how many bytes are written under one deadline, so that a slow reader is not mistaken for a stalled one.
	piece = 256 << 10
	// starvedTimeout replaces stallTimeout while other clients are waiting for the memory that unread replies hold. It
	// is shorter than the default timeout of a Redis command, so that the waiting commands can still succeed.
	starvedTimeout = 2 * time.Second
)

// replies queues the replies that a client has not read yet. Clients write a whole pipeline before they read, so the
// connection must keep reading meanwhile.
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

	large    int       // buffers in the queue that count against the budget for reads
	watching bool      // a call of watch is scheduled
	progress time.Time // when the current piece began to be written

	pending    noticeBatch // precedes any later reply; empty while writing or err is set
	subscriber subscriberState
}

func (r *replies) init(s *socket, m *Memory, metrics *Metrics) {
	r.socket, r.memory, r.metrics = s, m, metrics
	r.fewer.L, r.writeTimeout = &r.mu, stallTimeout
}

// send writes as much of b as it can without blocking, and queues the rest. It takes ownership of b.
func (r *replies) send(b *buffer) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.sendPending()
	r.metrics.sent(len(b.bytes))
	n := 0
	direct := !r.writing && r.err == nil && len(r.pending.list) == 0
	if direct && len(b.bytes) > 0 {
		n, r.err = r.socket.writeNow(b.bytes)
	}
	if r.err != nil || n == len(b.bytes) && (r.writing || !r.socket.behind()) {
		b.recycle()
		return
	}
	// The buffer is kept whole until all of it is written, so all of it counts.
	r.put(b, n)
}

// put queues a buffer of which the first bytes are already written. The caller holds the lock.
func (r *replies) put(b *buffer, written int) {
	r.queue = append(r.queue, b)
	r.bytes += b.size()
	held := len(b.bytes)
	for _, n := range b.notices.list {
		held += n.retain()
	}
	r.memory.hold(held)
	if b.ended != nil {
		if r.large++; !r.watching {
			r.watching = true
			time.AfterFunc(starvedTimeout/4, r.watch)
		}
	}
	if !r.writing {
		r.writing, r.progress = true, time.Now()
		go r.write(written)
	}
}

// watch disconnects a client that has stopped reading, if other clients need the memory of its replies. It cannot use
// the write deadline instead, because a TLS connection does not survive a write that times out.
func (r *replies) watch() {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case r.large == 0 || r.err != nil:
		r.watching = false
	case time.Since(r.progress) >= starvedTimeout && r.memory.reads.Starved():
		r.watching, r.cut = false, true
		r.metrics.cut()
		r.socket.abort() // write fails, and drops the queue
	default:
		time.AfterFunc(starvedTimeout/4, r.watch)
	}
}

// drop lets go of a buffer. The caller holds the lock.
func (r *replies) drop(b *buffer) {
	r.bytes -= b.size()
	if b.ended != nil {
		r.large--
	}
	freed := len(b.bytes)
	for _, n := range b.notices.list {
		freed += n.release()
	}
	r.memory.hold(-freed)
}

// write drains the queue, skipping done bytes of its first buffer, until it is empty or the client has stalled.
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

		var err error
		if b.notices.list == nil {
			err = r.writeAll(b.bytes[done:])
		} else {
			b.notices.join(func(bytes []byte) { err = r.writeAll(bytes[done:]) })
		}
		done = 0

		r.mu.Lock()
		r.queue[0] = nil
		r.queue = r.queue[1:]
		r.drop(b)
		r.err = cmp.Or(r.err, err) // the client may have been disconnected during a successful write
		if errors.Is(err, os.ErrDeadlineExceeded) {
			r.cut = true
			r.metrics.cut()
			r.socket.abort()
		}
		r.fewer.Broadcast()
		r.mu.Unlock()
		b.recycle()
	}
}

func (r *replies) writeAll(b []byte) error {
	for len(b) > 0 || r.socket.behind() {
		r.mu.Lock()
		r.progress = time.Now()
		r.limitWrite()
		r.mu.Unlock()
		if len(b) == 0 {
			return r.socket.catchUp()
		}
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

// wait blocks while too many replies are unread. It reports false if the client was disconnected for that. For a
// client that closed the connection itself, see abandoned.go.
func (r *replies) wait() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for r.full() {
		r.fewer.Wait()
	}
	return !r.cut
}

// full reports whether too many replies are unread. The caller holds the lock.
func (r *replies) full() bool { return r.bytes > maxUnread || r.bytes > 0 && !r.memory.allows(r.bytes) }

// state reports whether wait would block, and whether the client was disconnected for not reading.
func (r *replies) state() (full, cut bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.full(), r.cut
}

// failed reports whether a write has failed.
func (r *replies) failed() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.err != nil
}

// stalledFor returns how long the client has been reading the current piece of its replies.
func (r *replies) stalledFor() time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	return time.Since(r.progress)
}

// flush blocks until all is written, or cannot be.
func (r *replies) flush() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.sendPending()
	for r.writing {
		r.fewer.Wait()
	}
}
