package replica

import (
	"sync"
	"sync/atomic"
)

// inflight counts the reads and writes of records that were let in, in turns. So a promise waits only for those that
// were let in before it: under load their total may never be zero.
type inflight struct {
	turn atomic.Uint32
	in   [2]struct {
		atomic.Int32
		_ [60]byte // a cache line each
	}
	mu   sync.Mutex
	wake func() // called when all of the last turn have left
}

// Enter lets a read or write in, and returns its turn, for Leave.
func (g *inflight) Enter() (turn uint32) {
	// Bound: a turn ends each time around.
	for {
		turn = g.turn.Load()
		g.in[turn&1].Add(1)
		if g.turn.Load() == turn {
			return turn
		}
		g.Leave(turn)
	}
}

func (g *inflight) Leave(turn uint32) {
	remaining := g.in[turn&1].Add(-1)
	if remaining == 0 && g.turn.Load() != turn {
		g.ended()
	}
}

// ended wakes the task that waits for the turn before the present one, if nothing is left of that turn.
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

// drain begins another turn, and calls wake when all that entered before have left. One task may wait at a time.
func (g *inflight) drain(wake func()) {
	g.mu.Lock()
	g.wake = wake
	g.turn.Add(1) // under the lock: else a late Leave of an earlier turn could wake the task that waits for this one
	g.mu.Unlock()
	g.ended()
}
