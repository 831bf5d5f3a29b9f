package lua

import (
	"sync/atomic"
	"time"
)

// A server must know what a script costs before it admits hundreds of calls. The source does not tell, so each cached
// script remembers its recent runs.

// unmeasuredFor is how long after its first call a script is expected to run on this server soon. After that time, its
// keys evidently have other owners.
const unmeasuredFor = 2 * time.Second

// effort describes the recent runs of a script on this server.
type effort struct {
	steps     atomic.Int64 // 0 before the first run
	firstCall atomic.Pointer[time.Time]
}

// record notes a run. The estimate rises at once and falls gradually, because a script may be slow only for some keys.
func (e *effort) record(r *run) {
	steps := int64(r.limit - r.steps + r.commands*stepsPerCommand + 1) // a run that was stopped counts as its limit
	if before := e.steps.Load(); steps != before {
		e.steps.Store(max(steps, before/2))
	}
}

// ExpectedSteps estimates the work of a script's next call, in which each command counts as several hundred steps. It
// reports false if the script is too new to tell. p may be nil, for a script that is not cached.
func ExpectedSteps(p *Program) (steps int, known bool) {
	if p == nil {
		return 0, false
	}
	if steps := p.effort.steps.Load(); steps > 0 {
		return int(steps), true
	}
	if p.effort.firstCall.Load() == nil {
		p.effort.firstCall.CompareAndSwap(nil, new(time.Now()))
	}
	return 0, time.Since(*p.effort.firstCall.Load()) > unmeasuredFor
}
