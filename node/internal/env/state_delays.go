package env

import (
	"container/heap"
	"sync"
	"time"
)

// delays holds functions that are due at certain times, and are nearly always canceled before. They share one timer of
// the Runtime, which is never stopped, because setting and stopping a timer for each would cost much more.
type delays struct {
	mu      sync.Mutex
	pending delayHeap
	timer   time.Time // when the earliest timer fires; zero if none is known to be running
}

// Delayed is a function that Env.Delay has scheduled.
type Delayed struct {
	run   func()
	due   time.Time
	index int // position in the heap, or -1
}

// add adds a function. If it reports true, the caller must set a timer for d.due.
func (s *delays) add(d *Delayed) (setTimer bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	heap.Push(&s.pending, d)
	return s.advance(d.due)
}

// advance records a timer for the given time, unless an earlier one is running. The caller holds mu.
func (s *delays) advance(to time.Time) (setTimer bool) {
	setTimer = s.timer.IsZero() || to.Before(s.timer)
	if setTimer {
		s.timer = to
	}
	return setTimer
}

// cancel removes a function, unless it has been taken.
func (s *delays) cancel(d *Delayed) (removed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	removed = d.index >= 0
	if removed {
		heap.Remove(&s.pending, d.index)
	}
	return removed
}

// take removes the functions that are due when the timer for the time fired runs. Unless next is zero, the caller must
// set a timer for that time.
func (s *delays) take(fired, now time.Time) (due []*Delayed, next time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.timer.Equal(fired) {
		s.timer = time.Time{}
	}
	for len(s.pending) > 0 {
		first := s.pending[0]
		if first.due.After(now) && first.due.After(fired) {
			setTimer := s.advance(first.due)
			if setTimer {
				next = first.due
			}
			break
		}
		heap.Pop(&s.pending)
		due = append(due, first)
	}
	return due, next
}

// delayHeap implements heap.Interface, with the earliest time first.
type delayHeap []*Delayed

func (h delayHeap) Len() int           { return len(h) }
func (h delayHeap) Less(i, j int) bool { return h[i].due.Before(h[j].due) }

func (h delayHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].index, h[j].index = i, j
}

func (h *delayHeap) Push(x any) {
	d := x.(*Delayed)
	d.index = len(*h)
	*h = append(*h, d)
}

func (h *delayHeap) Pop() any {
	last := len(*h) - 1
	d := (*h)[last]
	(*h)[last], d.index = nil, -1
	*h = (*h)[:last]
	return d
}
