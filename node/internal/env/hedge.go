package env

import (
	"context"
	"time"

	"github.com/chordkv/chord/ring"
)

// Late returns how long to wait for responses from the given peers before sending a hedged request to another peer.
//
// The ideal delay is the 95th percentile of the latency [Dean, Barroso: The Tail at Scale, CACM 2013], because then
// only one request in twenty is sent twice. RoundTrips tracks no percentiles, so Late uses the mean plus three mean
// deviations. That delay is exceeded by 4% of exponentially distributed latencies, by 1% of normally distributed
// latencies, and by at most a sixth in any distribution. The margin above the mean is at least Config.HedgeDelay,
// because on a very steady network, a small delay would otherwise trigger a hedged request.
func (e *Env) Late(with []ring.Ref) (d time.Duration) {
	for _, r := range with {
		after := e.Config.RingTimeout / 2 // the default, if no round trip has been measured
		if known := e.RoundTrips.Of(r.Addr); known != 0 {
			after = known.Mean() + max(3*known.Dev(), e.Config.HedgeDelay)
		}
		d = max(d, after)
	}
	return min(d, e.Config.RingTimeout)
}

// Await runs f in a new task, and waits until f calls wake or ctx ends. In the latter case, it returns ctx's error.
func (e *Env) Await(ctx context.Context, f func(wake func())) error {
	return e.Runtime.Await(ctx, func(wake func()) { e.Runtime.Go(func() { f(wake) }) })
}

// Hedge sends a hedged request. It makes up to n calls, and the argument need says how many of them must succeed. Hedge
// starts that many calls at once, and runs the last of them in the caller's task. It starts one more call whenever a
// call fails, and whenever the delay patience elapses.
//
// Hedge passes the result of each call to done, which runs under a lock and must not block. The operation is over when
// done returns true, when no call is left in flight, or when patience elapses after all n calls have started. At that
// point, the last argument is called exactly once, by the task that has detected the end.
//
// Hedge returns when the caller's task has finished its own calls, which may be before or after the operation is over.
func (e *Env) Hedge(n, need int, patience time.Duration, call func(i int) error, done func(i int, err error) (enough bool), then func()) {
	if n == 0 || need == 0 {
		then()
		return
	}
	// Count the first calls as started before starting any of them. Otherwise the timer or a failed call could start
	// one of them a second time.
	first := min(n, need)
	h := hedge{n: n, begun: first, open: first}
	run := func(i int) {
		// Bound: each iteration except the last starts another of the n calls.
		for more := true; more; {
			err := call(i)
			var over bool
			i, more, over = h.end(i, err, done)
			if over {
				e.Cancel(h.currentTimer())
				then()
			}
		}
	}
	e.awaitPatience(&h, patience, run, then)
	for i := range first - 1 {
		e.Runtime.Go(func() { run(i) })
	}
	run(first - 1)
}

// StartHedge is like Hedge, but for calls that do not block, and does not block either. The function start begins call
// i, and arranges for ended to receive that call's result.
func (e *Env) StartHedge(
	n, need int, patience time.Duration, start func(i int, ended func(error)), done func(i int, err error) (enough bool),
	then func(),
) {
	if n == 0 || need == 0 {
		then()
		return
	}
	first := min(n, need)
	h := hedge{n: n, begun: first, open: first}
	var run func(i int)
	run = func(i int) {
		start(i, func(err error) {
			next, more, over := h.end(i, err, done)
			switch {
			case more:
				run(next)
			case over:
				e.Cancel(h.currentTimer())
				then()
			}
		})
	}
	e.awaitPatience(&h, patience, run, then)
	for i := range first {
		run(i)
	}
}

// awaitPatience runs one more call of a hedged request whenever patience elapses. If no call is left, it calls then.
func (e *Env) awaitPatience(h *hedge, patience time.Duration, run func(i int), then func()) {
	timer := e.Delay(patience, func() {
		i, more, over := h.late()
		switch {
		case more:
			e.awaitPatience(h, patience, run, then)
			run(i)
		case over:
			then()
		}
	})
	needed := h.arm(timer)
	if !needed {
		e.Cancel(timer)
	}
}
