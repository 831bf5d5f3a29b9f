package serve

import (
	"sync"
	"sync/atomic"
)

const (
	// largeValue is the size from which a value counts against maxLargeReads. Reads of smaller values take no lock.
	largeValue = 8 << 10
	// maxLargeReads bounds the bytes of large values that reads hold while they wait for their quorum or for the rest
	// of their batch. The size of a value is only known once it has been read, so callers cannot enforce this bound.
	// Reads that have waited for an estimated size can double it; see repeatWithMemory.
	maxLargeReads = 16 << 20
)

// largeReads limits the memory for the large values that reads in flight hold, and queues the reads that do not fit.
type largeReads struct {
	waitingBytes atomic.Int64 // may be read without the lock

	mu      sync.Mutex
	bytes   int
	waiting []postponedRead
	credit  int // see spendCredit
}

// postponedRead has dropped its value, and reads it again when memory is available.
type postponedRead struct {
	bytes int
	job   *job   // at the owner
	near  func() // repeats near reads, if job is nil
}

// hold reserves the bytes of a read and reports true, if they fit. Otherwise it queues the read and reports false.
func (l *largeReads) hold(read postponedRead) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.waiting) == 0 && l.fits(read.bytes) {
		l.bytes += read.bytes
		return true
	}
	l.waiting = append(l.waiting, read)
	l.waitingBytes.Add(int64(read.bytes))
	return false
}

// tryHold is like hold, but queues nothing if the value does not fit.
func (l *largeReads) tryHold(bytes int) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	ok := len(l.waiting) == 0 && l.fits(bytes)
	if ok {
		l.bytes += bytes
	}
	return ok
}

// overdraw reserves bytes even if they do not fit.
func (l *largeReads) overdraw(bytes int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.bytes += bytes
}

// earnCredit records that a near read has found a large value. A correct estimate is at most twice its size.
func (l *largeReads) earnCredit(bytes int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.credit = min(l.credit+2*min(bytes, maxShortWait), maxShortWait)
}

// spendCredit reports whether a read may wait because of an estimate. Only values that are really large earn the credit
// for that. Small ones with wrong estimates could otherwise keep the queue full by themselves.
func (l *largeReads) spendCredit(estimate int) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	ok := estimate <= l.credit
	if ok {
		l.credit -= estimate
	}
	return ok
}

// release frees reserved memory. It returns the queued reads that now fit, and has already reserved their memory.
func (l *largeReads) release(bytes int) (resume []postponedRead) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.bytes -= bytes
	for len(l.waiting) > 0 && l.fits(l.waiting[0].bytes) {
		l.bytes += l.waiting[0].bytes
		l.waitingBytes.Add(-int64(l.waiting[0].bytes))
		resume = append(resume, l.waiting[0])
		l.waiting[0] = postponedRead{}
		l.waiting = l.waiting[1:]
	}
	return resume
}

// fits reports whether a value fits within the limit. A value that exceeds the limit by itself fits if no other value
// is held.
func (l *largeReads) fits(bytes int) bool { return l.bytes == 0 || l.bytes+bytes <= maxLargeReads }
