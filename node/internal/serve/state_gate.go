package serve

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/internal/contract/cut"
	"github.com/chordkv/chord/node/internal/replica"
)

// commitGate counts the commits in flight, and holds back new ones during the pause of a snapshot. While it is open, it
// takes no lock.
type commitGate struct {
	inFlight atomic.Int32
	current  atomic.Pointer[pause] // nil while the gate is open

	mu        sync.Mutex
	notBefore time.Time // the earliest start of the next pause
}

// pause is a period in which a commitGate is closed. The gate's lock guards its fields.
type pause struct {
	began   time.Time
	held    []func() // wake the tasks that wait to enter
	drained func()   // wakes the task that waits for the commits in flight
}

// enter registers n commits, unless the gate is closed. It counts them before it looks at the gate, and a pause looks at
// the count after it has closed the gate, so at least one of them sees the other.
func (g *commitGate) enter(n int) bool {
	g.inFlight.Add(int32(n))
	if g.current.Load() == nil {
		return true
	}
	g.leave(n)
	return false
}

// leave undoes enter.
func (g *commitGate) leave(n int) {
	if n == 0 {
		return
	}
	left := g.inFlight.Add(int32(-n))
	p := g.current.Load()
	if left > 0 || p == nil {
		return
	}
	g.mu.Lock()
	wake := p.drained
	p.drained = nil
	g.mu.Unlock()
	if wake != nil {
		wake()
	}
}

// whenDrained calls wake when no commit is in flight. It may call wake too early.
func (g *commitGate) whenDrained(p *pause, wake func()) {
	g.mu.Lock()
	busy := g.inFlight.Load() > 0
	if busy {
		p.drained = wake
	}
	g.mu.Unlock()
	if !busy {
		wake()
	}
}

// whenOpen calls wake when the current pause, if any, has ended.
func (g *commitGate) whenOpen(wake func()) {
	g.mu.Lock()
	p := g.current.Load()
	if p != nil {
		p.held = append(p.held, wake)
	}
	g.mu.Unlock()
	if p == nil {
		wake()
	}
}

// rest returns the time until the gate may close again.
func (g *commitGate) rest(now time.Time) time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.notBefore.Sub(now)
}

// shut begins a pause. It returns nil during another pause, and during the rest that follows it.
func (g *commitGate) shut(now time.Time) *pause {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.current.Load() != nil || now.Before(g.notBefore) {
		return nil
	}
	p := &pause{began: now}
	g.current.Store(p)
	return p
}

// open ends a pause. It reports false if that pause has already ended.
func (g *commitGate) open(p *pause, now time.Time) bool {
	g.mu.Lock()
	lasted := g.current.CompareAndSwap(p, nil)
	if lasted {
		g.notBefore = now.Add(cut.RestFactor * min(now.Sub(p.began), cut.MaxPause))
	}
	held := p.held
	p.held = nil
	g.mu.Unlock()
	replica.WakeAll(held)
	return lasted
}
