package env

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/internal/contract/lateness"
)

// Jitter returns a random duration within 25% of d, so that the periodic tasks of different servers do not align. A
// positive delay stays positive. Otherwise a task that waits for the rest of a period would stop a virtual clock.
func (e *Env) Jitter(d time.Duration) time.Duration {
	return max(d*3/4+time.Duration(e.Runtime.Uint64()%uint64(d/2+1)), min(d, 1))
}

// Backoff returns how much longer periodic maintenance should pause. While many servers run late, its RPCs would take the
// CPU time that the latest of them need to catch up.
func (e *Env) Backoff() time.Duration {
	if !e.Lateness.Widespread() {
		return 0
	}
	return e.Lateness.Grace(lateness.AnyPeer)
}

// Every runs f after an initial delay, and then repeatedly until the server stops. Each call of f returns the delay
// until the next call. All delays are jittered.
func (e *Env) Every(first time.Duration, f func(ctx context.Context) (next time.Duration)) {
	if e.Context.Err() != nil {
		return
	}
	e.Runtime.AfterFunc(e.Jitter(first), func() {
		if e.Context.Err() == nil {
			e.Every(f(e.Context), f)
		}
	})
}

// Alarm holds the time at which After will next run a function, or nil if no run is scheduled. After does not cancel a
// timer that an earlier time supersedes. Instead, a timer runs the function only if the Alarm still holds its time.
type Alarm = atomic.Pointer[time.Time]

// After runs f after the jittered delay d, unless the alarm is already set for an earlier time. Repeated calls can
// therefore bring f forward, but never postpone it.
func (e *Env) After(a *Alarm, d time.Duration, f func(ctx context.Context)) {
	d = e.Jitter(d)
	at := e.Steady().Add(d)
	// Bound: the loop repeats only if another task has changed the alarm.
	for set := false; !set; {
		next := a.Load()
		alreadyEarlier := next != nil && !at.Before(*next)
		if e.Context.Err() != nil || alreadyEarlier {
			return
		}
		set = a.CompareAndSwap(next, &at)
	}
	e.Runtime.AfterFunc(d, func() {
		current := a.CompareAndSwap(&at, nil)
		if current && e.Context.Err() == nil {
			f(e.Context)
		}
	})
}

// Delay is like Runtime.AfterFunc, but much cheaper if the function is canceled in time, with Cancel.
func (e *Env) Delay(by time.Duration, f func()) *Delayed {
	now := e.Steady()
	d := &Delayed{run: f, due: now.Add(by)}
	setTimer := e.delays.add(d)
	if setTimer {
		e.runDelayedAt(d.due, now)
	}
	return d
}

// Cancel reports whether it has kept a delayed function from running.
func (e *Env) Cancel(d *Delayed) bool { return e.delays.cancel(d) }

// runDelayedAt sets a timer that starts the delayed functions that are due at the given time.
func (e *Env) runDelayedAt(at, now time.Time) {
	e.Runtime.AfterFunc(at.Sub(now), func() {
		now := e.Steady()
		due, next := e.delays.take(at, now)
		if !next.IsZero() {
			e.runDelayedAt(next, now)
		}
		for _, d := range due {
			e.Runtime.Go(d.run)
		}
	})
}
