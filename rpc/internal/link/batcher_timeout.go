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
	now := time.Now()
	var late []*waiter[C, R]
	b.mu.Lock()
	pending := false // whether a call has a deadline in the future
	expired := func(w *waiter[C, R]) bool {
		if w.state == abandoned || w.until.IsZero() {
			return false
		}

		if now.Before(w.until) {
			pending = true
			return false
		}

		return true
	}
	expire := func(w *waiter[C, R]) {
		w.err = wire.Late(expiredContext, b.addr, w.state == sent)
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

	b.timed = pending
	if pending {
		time.AfterFunc(expiryInterval, b.expireCalls)
	}
	b.mu.Unlock()
	for _, w := range late {
		w.wake()
	}
}

// expiredContext is a context whose deadline has passed.
var expiredContext, _ = context.WithDeadline(context.Background(), time.Time{})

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
