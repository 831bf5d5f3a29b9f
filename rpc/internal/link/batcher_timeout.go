package link

import (
	"context"
	"time"

	"github.com/chordkv/chord/rpc/internal/wire"
)

// expiryInterval is how often a batcher looks for expired calls, so a call may overrun its deadline by this much. In
// return, a call needs no timer of its own.
const expiryInterval = 50 * time.Millisecond

// expireCalls fails the calls whose deadline has passed. It schedules itself again while any pending call has a
// deadline.
func (b *batcher[C, R]) expireCalls() {
	now, grace := time.Now(), b.liveness.lateness.Grace(b.addr)
	var late []*waiter[C, R]
	b.mu.Lock()
	if b.closed { // Close fails the calls
		b.mu.Unlock()
		return
	}
	b.tasks.Add(1) // so that no callback runs after Close has returned
	defer b.tasks.Done()
	pending := false // whether a call may expire in the future
	expired := func(w *waiter[C, R]) bool {
		if w.state == abandoned || !w.expires() {
			return false
		}
		if b.oldest != 0 && (w.state == queued || w.message >= b.oldest) {
			w.renew(now)
		}
		ended := w.context().Err() != nil || w.timedOut(now, grace)
		if ended {
			ended = !b.extend(w.context(), w, now)
		}
		pending = pending || !ended
		return ended
	}
	expire := func(w *waiter[C, R]) {
		w.err = wire.Late(w.context(), b.addr, w.state == sent)
		w.state = answered
		late = append(late, w)
	}
	for seq, w := range b.sent {
		if expired(w) {
			expire(w)
			delete(b.sent, seq)
		}
	}

	for i, w := range b.queue {
		if expired(w) {
			expire(w)
			// The caller returns w to the pool, so a placeholder takes its position in the queue.
			b.queue[i] = &waiter[C, R]{bytes: w.bytes, state: abandoned}
		}
	}

	b.timed, b.oldest = pending, 0
	if pending {
		time.AfterFunc(expiryInterval, b.expireCalls)
	}
	b.mu.Unlock()
	for _, w := range late {
		w.wake()
	}
}

// renew gives a write up to half of its timeout again, because the peer has just answered a call ahead of it. The write
// is then waiting behind a backlog, where a retry would wait too, with an unknown outcome. Replies to later messages do
// not count, because a server whose disk hangs still answers reads. A call that may return a value is not renewed,
// because another replica can serve a read.
//
// The write may itself stall once it is at the front. Each renewal therefore takes at most half of the remaining time.
func (w *waiter[C, R]) renew(now time.Time) {
	if more := min(w.renewal, w.latest.Sub(now)/2); more > 0 && now.Add(more).After(w.until) {
		w.until = now.Add(more)
	}
}

// timedOut reports whether the call's own deadline has passed. While this process runs late, the reply may be waiting in
// the socket, so a call that may wait until latest gets the grace of the failure detectors.
func (w *waiter[C, R]) timedOut(now time.Time, grace time.Duration) bool {
	if w.until.IsZero() || now.Before(w.until) {
		return false
	}
	return !now.Before(w.until.Add(grace)) || !now.Before(w.latest)
}

func (b *batcher[C, R]) timedOutNow(w *waiter[C, R]) bool {
	return w.timedOut(time.Now(), b.liveness.lateness.Grace(b.addr))
}

// expires reports whether expireCalls must watch the call.
func (w *waiter[C, R]) expires() bool { return w.started != nil || !w.until.IsZero() }

// context returns the context that expireCalls checks. A blocking caller watches its context itself.
func (w *waiter[C, R]) context() context.Context {
	if w.started == nil {
		return context.Background()
	}
	return w.started.ctx
}

// watch checks periodically, for as long as calls wait, whether the peer and the stream are still alive. The caller
// holds mu.
func (b *batcher[C, R]) watch() {
	peerReads, conn, connReads := b.liveness.reads.Load(), b.conn, int64(0)
	if conn != nil {
		connReads = conn.reads.Load()
	}
	time.AfterFunc(stallInterval, func() {
		b.mu.Lock()
		watched := !b.closed && len(b.sent)+len(b.queue) > 0
		b.watched = watched
		if watched {
			b.tasks.Add(1)
			b.pingIfSilent(conn, connReads)
		}
		b.mu.Unlock()
		if !watched {
			return
		}
		defer b.tasks.Done()
		if peerReads == b.liveness.reads.Load() {
			b.liveness.check(b.ctx)
		}
		b.mu.Lock()
		defer b.mu.Unlock()
		b.watch()
	})
}
