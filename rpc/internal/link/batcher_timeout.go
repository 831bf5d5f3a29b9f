package link

import (
	"context"
	"time"

	"github.com/chordkv/chord/rpc/internal/wire"
)

// lateAfter is how much longer than it wants a call may wait for its answer: else it would need a timer of its own.
const lateAfter = 50 * time.Millisecond

// endLate ends the calls whose time is over, and comes again as long as there are others that have one.
func (g *batcher[C, R]) endLate() {
	now := time.Now()
	var late []*waiter[C, R]
	g.mu.Lock()
	g.timed = false
	over := func(w *waiter[C, R]) bool {
		if w.state == abandoned || w.until.IsZero() {
			return false
		}
		if now.Before(w.until) {
			g.timed = true
			return false
		}
		w.state, w.err = answered, wire.Late(pastContext, g.addr, w.state == sent)
		late = append(late, w)
		return true
	}
	for seq, w := range g.sent {
		if over(w) {
			delete(g.sent, seq)
		}
	}
	for i, w := range g.queue {
		if over(w) {
			g.queue[i] = &waiter[C, R]{bytes: w.bytes, state: abandoned} // in its place: its caller uses it again
		}
	}
	if g.timed {
		time.AfterFunc(lateAfter, g.endLate)
	}
	g.mu.Unlock()
	for _, w := range late {
		w.wake()
	}
}

// pastContext is one whose deadline has passed.
var pastContext, _ = context.WithDeadline(context.Background(), time.Time{})

// watch checks periodically, for as long as calls wait, whether the peer and the stream are still alive. The caller
// holds mu.
func (g *batcher[C, R]) watch() {
	peerReads, conn, connReads := g.liveness.reads.Load(), g.conn, int64(0)
	if conn != nil {
		connReads = conn.reads.Load()
	}
	time.AfterFunc(stallInterval, func() {
		g.mu.Lock()
		watched := !g.closed && len(g.sent)+len(g.queue) > 0
		if g.watched = watched; watched {
			g.tasks.Add(1)
			g.pingIfSilent(conn, connReads)
		}
		g.mu.Unlock()
		if !watched {
			return
		}
		defer g.tasks.Done()
		if peerReads == g.liveness.reads.Load() {
			g.liveness.check(g.ctx)
		}
		g.mu.Lock()
		defer g.mu.Unlock()
		g.watch()
	})
}
