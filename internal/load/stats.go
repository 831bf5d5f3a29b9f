package load

import (
	"sync"
	"time"
)

const (
	// longWait is the wait for admission that counts as overload. Shorter ones occur whenever the limit has to grow.
	longWait = 50 * time.Millisecond
	// lastingSeconds is how long overload must last until an operator should know.
	lastingSeconds = 3
)

// Stats describes an Admission.
type Stats struct {
	Waiting    int   // requests in the queue
	Refused    int64 // requests so far
	Seconds    int64 // in which the limit has delayed requests noticeably
	Overloaded bool  // that has happened in the last two seconds, and for some time before
}

// history records the overload so far.
type history struct {
	mu               sync.Mutex // both lanes use one history
	refused, seconds int64
	first, last      int64 // the seconds of the latest overload
}

// record returns the history of the server.
func (a *Admission) record() *history {
	if a.parent != nil {
		return &a.parent.history
	}
	return &a.history
}

func (h *history) waited(since, now time.Duration) {
	if now-since >= longWait {
		h.note(now)
	}
}

// note records that the server is overloaded.
func (h *history) note(now time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	second := int64(now / time.Second)
	if h.seconds > 0 && second <= h.last {
		return
	}
	if !h.recent(now) {
		h.first = second
	}
	h.last = second
	h.seconds++
}

// lately is recent for a caller that does not hold the lock.
func (h *history) lately(now time.Duration) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.recent(now)
}

func (h *history) recent(now time.Duration) bool {
	return h.seconds > 0 && int64(now/time.Second)-h.last <= 2
}

// Stats returns the current statistics.
func (a *Admission) Stats() Stats {
	now := a.lock()
	defer a.mu.Unlock()
	waiting := len(a.queue.waiters)
	if a.bulk != nil {
		a.bulk.mu.Lock()
		waiting += len(a.bulk.queue.waiters)
		a.bulk.mu.Unlock()
	}
	h := &a.history
	h.mu.Lock()
	defer h.mu.Unlock()
	return Stats{
		Waiting: waiting, Refused: h.refused, Seconds: h.seconds,
		Overloaded: h.recent(now) && h.last-h.first >= lastingSeconds,
	}
}

// Delaying reports whether the limit has delayed requests noticeably in the last two seconds.
func (a *Admission) Delaying() bool {
	now := a.lock()
	a.mu.Unlock()
	return a.record().lately(now)
}

// NoteRefused counts requests that the caller has refused without waiting.
func (a *Admission) NoteRefused(requests int) {
	h := a.record()
	h.mu.Lock()
	defer h.mu.Unlock()
	h.refused += int64(requests)
}
