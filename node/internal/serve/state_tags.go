package serve

import (
	"encoding/binary"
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

// tagLatch is open to any number of single operations, or shut by one task, which waits until those have ended.
type tagLatch struct {
	mu      sync.Mutex
	within  int
	closed  bool
	waiting []func() // to be called at the next change
}

// enter begins a single operation. It reports false while the latch is shut.
func (l *tagLatch) enter() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return false
	}
	l.within++
	return true
}

func (l *tagLatch) leave() {
	l.mu.Lock()
	l.within--
	waiting := l.changed(l.closed && l.within == 0)
	l.mu.Unlock()
	for _, wake := range waiting {
		wake()
	}
}

// shut lets no single operation begin. It reports false if another task has shut the latch.
func (l *tagLatch) shut() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return false
	}
	l.closed = true
	return true
}

func (l *tagLatch) open() {
	l.mu.Lock()
	l.closed = false
	waiting := l.changed(true)
	l.mu.Unlock()
	for _, wake := range waiting {
		wake()
	}
}

// changed returns whom to wake; the caller holds mu.
func (l *tagLatch) changed(yes bool) (waiting []func()) {
	if yes {
		waiting, l.waiting = l.waiting, nil
	}
	return waiting
}

// whenOpen calls wake, at once or later, when the latch is not shut.
func (l *tagLatch) whenOpen(wake func()) { l.when(wake, func() bool { return !l.closed }) }

// whenQuiet calls wake, at once or later, when no single operation is under way.
func (l *tagLatch) whenQuiet(wake func()) { l.when(wake, func() bool { return l.within == 0 }) }

func (l *tagLatch) when(wake func(), now func() bool) {
	l.mu.Lock()
	ready := now()
	if !ready {
		l.waiting = append(l.waiting, wake)
	}
	l.mu.Unlock()
	if ready {
		wake()
	}
}
