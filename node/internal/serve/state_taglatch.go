package serve

import (
	"encoding/binary"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/chordkv/chord/ring"
)

// tags holds the latches of all hash tags. See taglatch.go.
type tags struct {
	latches atomic.Pointer[[1024]tagLatch] // allocated on first use, because most simulated servers need none
}

// at returns the latch for the tag of the key at a ring position. It selects the latch by two bytes of the position
// that are the same for all keys of a tag. Different tags may share a latch.
func (t *tags) at(place ring.ID) *tagLatch {
	if t.latches.Load() == nil {
		t.latches.CompareAndSwap(nil, new([1024]tagLatch))
	}
	return &t.latches.Load()[binary.BigEndian.Uint16(place[4:])%1024]
}

// tagLatch is a readers-writer lock whose waiters block in the Runtime. Any number of single operations can enter it
// together, or one transaction or turn can lock it exclusively. The two sides alternate, so that neither starves. A
// task that waits for the exclusive lock keeps new operations out, and unlocking admits all operations that have been
// waiting.
type tagLatch struct {
	mu      sync.Mutex
	within  int // number of single operations that have entered
	locked  bool
	waiting []*ticket
}

// ticket is a waiter in the queue of a tagLatch.
type ticket struct {
	exclusive bool
	wake      func() // called when the waiter has been granted the latch
}

// enter admits a single operation. It reports false if the operation would have to wait.
func (l *tagLatch) enter() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.locked || len(l.waiting) > 0 {
		return false
	}
	l.within++
	return true
}

// tryLock locks the latch exclusively. It reports false if the caller would have to wait.
func (l *tagLatch) tryLock() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.locked || l.within > 0 {
		return false
	}
	l.locked = true
	return true
}

// contended reports whether any task is waiting for the latch.
func (l *tagLatch) contended() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.waiting) > 0
}

// leave ends a single operation.
func (l *tagLatch) leave() {
	l.mu.Lock()
	l.within--
	l.handOver(false)
}

// unlock releases the exclusive lock.
func (l *tagLatch) unlock() {
	l.mu.Lock()
	l.locked = false
	l.handOver(true)
}

// request adds a waiter to the queue. The waiter may be granted the latch immediately.
func (l *tagLatch) request(t *ticket) {
	l.mu.Lock()
	l.waiting = append(l.waiting, t)
	l.handOver(false)
}

// withdraw removes a waiter from the queue. It reports false if the waiter has already been granted the latch.
func (l *tagLatch) withdraw(t *ticket) bool {
	l.mu.Lock()
	i := slices.Index(l.waiting, t)
	if i >= 0 {
		l.waiting = slices.Delete(l.waiting, i, i+1)
	}
	l.handOver(false)
	return i >= 0
}

// handOver grants the latch to the waiters that can proceed. unlocked is true if an exclusive lock has just been
// released, which gives the single operations priority. The caller must hold mu, and handOver releases it before it
// wakes the waiters.
func (l *tagLatch) handOver(unlocked bool) {
	var granted []*ticket
	if !l.locked && len(l.waiting) > 0 {
		if unlocked || !l.waiting[0].exclusive {
			l.waiting = slices.DeleteFunc(l.waiting, func(t *ticket) bool {
				if !t.exclusive {
					granted = append(granted, t)
				}
				return !t.exclusive
			})
			l.within += len(granted)
		}
		if l.within == 0 {
			l.locked = true
			granted = append(granted, l.waiting[0])
			l.waiting = slices.Delete(l.waiting, 0, 1)
		}
	}
	l.mu.Unlock()
	for _, t := range granted {
		t.wake()
	}
}
