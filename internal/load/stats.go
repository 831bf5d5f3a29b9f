package load

import "time"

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
	refused, seconds int64
	first, last      int64 // the seconds of the latest overload
}

func (h *history) waited(since, now time.Duration) {
	if now-since >= longWait {
		h.note(now)
	}
}

// note records that the server is overloaded.
func (h *history) note(now time.Duration) {
	second := int64(now / time.Second)
	if h.seconds > 0 && second == h.last {
		return
	}
	if !h.recent(now) {
		h.first = second
	}
	h.last = second
	h.seconds++
}

func (h *history) recent(now time.Duration) bool {
	return h.seconds > 0 && int64(now/time.Second)-h.last <= 2
}

// Stats returns the current statistics.
func (a *Admission) Stats() Stats {
	now := a.lock()
	defer a.mu.Unlock()
	h := &a.history
	return Stats{
		Waiting: len(a.queue.waiters), Refused: h.refused, Seconds: h.seconds,
		Overloaded: h.recent(now) && h.last-h.first >= lastingSeconds,
	}
}

// NoteRefused counts requests that the caller has refused without waiting.
func (a *Admission) NoteRefused(requests int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.history.refused += int64(requests)
}
