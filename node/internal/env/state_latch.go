package env

import (
	"sync"
	"sync/atomic"
)

// Latch is like a reader-writer lock for tasks. Plain (unconditional) writes share it, and a fence excludes them.
//
// The latch protects a key's History, with which an owner deduplicates retries. An owner sends the record of a plain
// write to all replicas in parallel, including its own store. If a conditional operation gave the key a History after
// the plain write had read the key, that record would erase the History, and a retry of the operation could be applied
// twice. An operation that is about to give a key its first History therefore raises a fence, and waits until the plain
// writes in flight have reached the owner's store. A plain write that meets a fence, or finds a History, takes the path
// of conditional operations, which goes through the owner's store first.
//
// Each key range also has a latch, with which an election waits for the range's writes in flight.
type Latch struct {
	Underway atomic.Int32 // plain writes that have started and are not in the owner's store yet
	Begun    atomic.Int32 // total number of calls of Enter
	Fences   atomic.Int32 // operations and elections that currently block new plain writes
	mu       sync.Mutex
	waiting  []func() // called when Underway reaches 0
	_        [16]byte // pads to a cache line, because each plain write modifies the latch twice
}

// Enter starts a plain write. It reports false if a fence is raised, and the caller must then not call Leave.
//
// Enter increments Underway before it reads Fences, and a fence is raised before Quiet reads Underway. If a write and a
// fence start concurrently, at least one of them therefore sees the other.
func (l *Latch) Enter() bool {
	l.Underway.Add(1)
	l.Begun.Add(1)
	if l.Fences.Load() == 0 {
		return true
	}
	l.Leave()
	return false
}

// Leave ends a plain write. Call it once the write is in the owner's store, or can no longer reach that store.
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

// Quiet calls wake as soon as no plain write is in flight, which may be immediately. It may call wake twice. The caller
// must have raised a fence, because otherwise new writes could keep starting forever.
func (l *Latch) Quiet(wake func()) {
	l.mu.Lock()
	l.waiting = append(l.waiting, wake)
	l.mu.Unlock()
	if l.Underway.Load() == 0 {
		wake()
	}
}
