package env

import (
	"sync"
	"sync/atomic"
)

// Latch is like a reader-writer lock for tasks. The writes of a key range share it, and an election excludes them with
// a fence, so that it does not leave their outcome unknown.
type Latch struct {
	Underway atomic.Int32 // writes in flight
	Fences   atomic.Int32 // elections that currently block new writes
	mu       sync.Mutex
	waiting  []func() // called when Underway reaches 0
	_        [24]byte // pads to a cache line, because each write modifies the latch twice
}

// Enter starts a write. It reports false if a fence is raised, and the caller must then not call Leave.
//
// Enter increments Underway before it reads Fences, and a fence is raised before Quiet reads Underway. If a write and a
// fence start concurrently, at least one of them therefore sees the other.
func (l *Latch) Enter() bool {
	l.Underway.Add(1)
	if l.Fences.Load() == 0 {
		return true
	}
	l.Leave()
	return false
}

// Leave ends a write.
func (l *Latch) Leave() {
	remaining := l.Underway.Add(-1)
	if remaining > 0 || l.Fences.Load() == 0 {
		return
	}
	l.mu.Lock()
	waiting := l.waiting
	l.waiting = nil
	l.mu.Unlock()
	for _, wake := range waiting {
		wake()
	}
}

// Quiet calls wake as soon as no write is in flight, which may be immediately. It may call wake twice. The caller
// must have raised a fence, because otherwise new writes could keep starting forever.
func (l *Latch) Quiet(wake func()) {
	l.mu.Lock()
	l.waiting = append(l.waiting, wake)
	l.mu.Unlock()
	if l.Underway.Load() == 0 {
		wake()
	}
}
