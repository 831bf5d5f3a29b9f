package replica

import (
	"time"

	"github.com/chordkv/chord/node/internal/hlc"
	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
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
	if r.Config.WorkOffline {
		r.Clock.Recalled.Store(t)
	}
	// The bound also covers earlier epochs, unless those came from other servers whose clocks were ahead.
	r.Promises.Observe(t)
}

// GaveUpTo implements Process.GaveUpTo. It returns an upper bound on the versions and epochs used so far, to be passed
// to RecallClock after a restart.
func (r *Replica) GaveUpTo() time.Time {
	epochs := min(r.Promises.Highest.Load(), r.Clock.Wall()+hlc.SpanOf(r.Clock.MaxAhead))
	if r.Config.PeerToPeer && r.Clock.Known(r.Runtime.Now()) != nil { // The whole ring would follow a fast clock's epochs.
		epochs = 0
	}
	return time.UnixMilli(int64(max(r.Clock.Last.Load(), epochs)>>16) + 1)
}

// TimeUsed returns the newest Version.Time that this server has stored or passed on, or at which it has removed an expired
// value. It lists the whole store, and returns bound if that fails.
func (r *Replica) TimeUsed(bound uint64) (newest uint64) {
	if r.Hooks.Shared != nil {
		newest = r.Hooks.Shared(bound, r.Clock.Origin)
	}
	// Bound: each page advances the cursor.
	for from := (kv.Cursor{}); ; {
		page, err := r.Store.List(ring.FullArc(), from, r.Config.BatchRecords)
		if err != nil || len(r.Store.Lost()) > 0 {
			return bound
		}
		if len(page) == 0 {
			return newest
		}
		for _, e := range page {
			if newest, from = max(newest, e.Version.Time), e.Cursor(); e.Tombstone {
				newest = max(newest, uint64(e.Expires)<<16)
			}
		}
	}
}
