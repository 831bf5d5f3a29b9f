package env

import (
	"time"

	"github.com/chordkv/chord/node/kv"
)

// timekeeper is a Runtime that compares its clock with those of other servers, as hlc.Timekeeper does.
type timekeeper interface {
	Agreed() (now time.Time, ok bool)
	Recheck()
}

// Agreed returns the time on which the servers agree. It reports false if this server does not know that time.
func (e *Env) Agreed() (now time.Time, ok bool) {
	if k, ok := e.Runtime.(timekeeper); ok {
		return k.Agreed()
	}
	return time.Time{}, false
}

// RecheckClock schedules a comparison of the local clock with the clocks of other servers. It does not block.
func (e *Env) RecheckClock() {
	if k, ok := e.Runtime.(timekeeper); ok {
		k.Recheck()
	}
}

// RingTime implements Process.RingTime. It reads the time on which the servers agree.
func (e *Env) RingTime() kv.RingTime {
	agreed, ok := e.Agreed()
	if !ok {
		return kv.RingTime{}
	}
	return kv.RingTime{Agreed: agreed, Local: e.Steady()}
}
