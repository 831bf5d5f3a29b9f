package serve

import "sync"

const (
	// largeValue is the size from which a value counts against maxLargeReads. Reads of smaller values take no lock.
	largeValue = 8 << 10
	// maxLargeReads bounds the bytes of large values that reads hold while they wait for their quorum or for the rest
	// of their batch. The size of a value is only known once it has been read, so callers cannot enforce this bound.
	maxLargeReads = 16 << 20
)

// largeReads counts the large values that reads in flight hold, and queues the reads for which there is no room.
type largeReads struct {
	mu      sync.Mutex
	bytes   int
	waiting []postponedRead
}

// postponedRead is a read that has dropped its value, and will read it again when there is room.
type postponedRead struct {
	read  *batch // with one operation
	bytes int
}

// hold counts a value if there is room. Otherwise it queues the batch that later returns, and reports false.
func (l *largeReads) hold(bytes int, later func() *batch) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.waiting) == 0 && l.fits(bytes) {
		l.bytes += bytes
		return true
	}
	l.waiting = append(l.waiting, postponedRead{later(), bytes})
	return false
}

// tryHold counts a value if there is room, and reports whether there was.
func (l *largeReads) tryHold(bytes int) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	ok := len(l.waiting) == 0 && l.fits(bytes)
	if ok {
		l.bytes += bytes
	}
	return ok
}

// release undoes hold. It returns the queued reads that now have room, whose values it has already counted.
func (l *largeReads) release(bytes int) (resume []*batch) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.bytes -= bytes
	for len(l.waiting) > 0 && l.fits(l.waiting[0].bytes) {
		l.bytes += l.waiting[0].bytes
		resume = append(resume, l.waiting[0].read)
		l.waiting[0] = postponedRead{}
		l.waiting = l.waiting[1:]
	}
	return resume
}

// fits reports whether there is room for a value. A value that exceeds the bound by itself is read alone.
func (l *largeReads) fits(bytes int) bool { return l.bytes == 0 || l.bytes+bytes <= maxLargeReads }
