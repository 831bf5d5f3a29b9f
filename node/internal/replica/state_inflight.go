package replica

import (
	"sync"
	"sync/atomic"
)

// inflight is a barrier between store accesses and new promises. A read or write calls Enter before it checks the
// ballot, and Leave after it has accessed the store. A new promise is published first and then calls drain. Every
// access therefore either sees the new promise, or ends before the promise is granted.
//
// Under load, the number of accesses in flight may never reach zero. They are therefore counted per turn, as in
// read-copy-update: drain starts a new turn, and waits only for the previous one.
type inflight struct {
	turn atomic.Uint32
	in   [2]struct { // the accesses in flight, for even and for odd turns
		atomic.Int32
		_ [60]byte // gives each counter its own cache line
	}
	mu   sync.Mutex
	wake func() // called when the previous turn has no accesses left
}

// Enter registers a read or write, and returns the turn to pass to Leave. It never blocks.
func (g *inflight) Enter() (turn uint32) {
	// Bound: each further iteration requires a concurrent call of drain.
	for {
		turn = g.turn.Load()
		g.in[turn&1].Add(1)
		if g.turn.Load() == turn {
			return turn
		}
		g.Leave(turn)
	}
}

// Leave ends an access that Enter has registered.
func (g *inflight) Leave(turn uint32) {
	remaining := g.in[turn&1].Add(-1)
	if remaining == 0 && g.turn.Load() != turn {
		g.ended()
	}
}

// ended wakes the task that is waiting in drain, if the previous turn has no accesses left.
func (g *inflight) ended() {
	g.mu.Lock()
	var wake func()
	if g.in[(g.turn.Load()+1)&1].Load() == 0 {
		wake, g.wake = g.wake, nil
	}
	g.mu.Unlock()
	if wake != nil {
		wake()
	}
}

// drain starts a new turn, and calls wake when all earlier accesses have ended. Only one task may wait at a time.
func (g *inflight) drain(wake func()) {
	g.mu.Lock()
	g.wake = wake
	// Advance the turn under the lock. Otherwise a late Leave from an earlier turn could call wake too soon.
	g.turn.Add(1)
	g.mu.Unlock()
	g.ended()
}
