package serve

import (
	"encoding/binary"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/chordkv/chord/ring"
)

// tags blocks operations on a {tag} while a transaction runs on it.
type tags struct {
	latches atomic.Pointer[[1024]tagLatch] // made for the first such operation: few processes of a million see one
}

// at returns the latch of the tag that a place belongs to, by the last two of its bytes that are the tag's. Other tags
// may have the same one.
func (t *tags) at(place ring.ID) *tagLatch {
	if t.latches.Load() == nil {
		t.latches.CompareAndSwap(nil, new([1024]tagLatch))
	}
	return &t.latches.Load()[binary.BigEndian.Uint16(place[4:])%1024]
}

// tagLatch is open to any number of single operations, or shut by one task. The two sides alternate, so that neither
// starves: a task that waits to shut the latch keeps new operations out, and opening the latch admits all operations
// that have been waiting.
type tagLatch struct {
	mu      sync.Mutex
	within  int // single operations
	locked  bool
	waiting []*ticket
}

// ticket is a place in the queue of a tagLatch.
type ticket struct {
	exclusive bool
	wake      func() // is called when the latch has been handed over
}

// enter begins a single operation, unless it would have to wait.
func (l *tagLatch) enter() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.locked || len(l.waiting) > 0 {
		return false
	}
	l.within++
	return true
}

// shut exclusive the latch, unless it would have to wait.
func (l *tagLatch) tryLock() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.locked || l.within > 0 {
		return false
	}
	l.locked = true
	return true
}

// contended reports whether anybody is waiting.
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

func (l *tagLatch) unlock() {
	l.mu.Lock()
	l.locked = false
	l.handOver(true)
}

// request joins the queue.
func (l *tagLatch) request(t *ticket) {
	l.mu.Lock()
	l.waiting = append(l.waiting, t)
	l.handOver(false)
}

// withdraw leaves the queue. It reports false if the ticket has been granted meanwhile.
func (l *tagLatch) withdraw(t *ticket) bool {
	l.mu.Lock()
	i := slices.Index(l.waiting, t)
	if i >= 0 {
		l.waiting = slices.Delete(l.waiting, i, i+1)
	}
	l.handOver(false)
	return i >= 0
}

// handOver grants the tickets that can proceed. The caller holds mu, and handOver releases it before it wakes them.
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
