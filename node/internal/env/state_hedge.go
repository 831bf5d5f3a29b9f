package env

import "sync"

// hedge is the state of one call of Env.Hedge or Env.StartHedge.
type hedge struct {
	mu    sync.Mutex
	n     int      // maximum number of calls
	begun int      // calls 0 to begun-1 have started
	open  int      // number of calls in flight
	over  bool     // the operation is over, so later results are ignored
	timer *Delayed // starts the next call
}

// next counts the next call as started, and returns its index. The caller holds mu.
func (h *hedge) next() (i int) {
	h.begun++
	h.open++
	return h.begun - 1
}

// end records the result of a call, whose index is ended, and passes that result to done. If more is true, the caller
// must start call i. If over is true, the operation has just ended. Among all calls of end and late, only one reports
// that.
func (h *hedge) end(ended int, err error, done func(i int, err error) (enough bool)) (i int, more, over bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.over {
		return 0, false, false
	}
	h.open--
	h.over = done(ended, err)
	if !h.over && err != nil && h.begun < h.n {
		return h.next(), true, false
	}
	h.over = h.over || h.open == 0
	return 0, false, h.over
}

// late records that the hedging delay has elapsed. Its results mean the same as those of end.
func (h *hedge) late() (i int, more, over bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case h.over:
		return 0, false, false
	case h.begun < h.n:
		return h.next(), true, false
	default:
		h.over = true
		return 0, false, true
	}
}

// arm stores the timer. It reports false if the operation is already over, and the caller must then cancel the timer.
func (h *hedge) arm(timer *Delayed) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.timer = timer
	return !h.over
}

// currentTimer returns the timer that arm has stored last.
func (h *hedge) currentTimer() *Delayed {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.timer
}
