package replica

import (
	"time"

	"github.com/chordkv/chord/node/internal/hlc"
	"github.com/chordkv/chord/node/internal/mutant"
)

// CheckClock implements Process.CheckClock. The clock calls check before it assigns a version.
func (r *Replica) CheckClock(check func(now time.Time) error) { r.Clock.Check = check }

// RecallClock implements Process.RecallClock. It starts the clock at upTo, the upper bound on the versions that this
// server assigned before its restart. The clock calls note to save new bounds. Without the bound, a server whose wall
// clock was set back could give a new write an older version than an earlier write (mutant ClockForgotten).
func (r *Replica) RecallClock(upTo time.Time, note func(upTo time.Time) error) {
	r.Clock.Note = note
	if upTo.IsZero() || mutant.ClockForgotten.On() || mutant.VersionBelow.On() {
		return
	}
	t := hlc.WallOf(upTo)
	r.Clock.Last.Store(t)
	r.Clock.Noted.Store(t)
	// The bound also covers earlier epochs, unless those came from other servers whose clocks were ahead.
	r.Promises.Observe(t)
}

// GaveUpTo implements Process.GaveUpTo. It returns an upper bound on the versions and epochs used so far, to be passed
// to RecallClock after a restart.
func (r *Replica) GaveUpTo() time.Time {
	epochs := min(r.Promises.Highest.Load(), r.Clock.Wall()+hlc.SpanOf(r.Clock.MaxAhead))
	return time.UnixMilli(int64(max(r.Clock.Last.Load(), epochs)>>16) + 1)
}
