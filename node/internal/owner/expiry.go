package owner

import (
	changefeed "github.com/chordkv/chord/internal/contract/feed"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// Expired reports keys whose TTL has expired to the change feed, Events.Gone and Events.Orphaned. Every replica
// removes the expired values, so only the owner reports them, to avoid duplicates.
func (o *Owner) Expired(keys [][]byte) {
	tells, sink := o.Events.TellsGone(), o.Sink.Load()
	if !tells && sink == nil && o.Events.Orphaned == nil {
		return
	}
	for _, key := range keys {
		at, err := o.PlaceOf(key)
		if err != nil {
			return // The server has left its ring.
		}
		rng := o.Ranges.At(at)
		serving := rng != nil
		if !serving && sink != nil {
			rng = o.heldBeforeElection(at)
		}
		if rng == nil {
			continue
		}
		if sink != nil {
			sink.Append(changefeed.Change{Key: key, Event: changefeed.Written})
		}
		r, _, err := o.replica.Store.GetAt(at, key)
		if err != nil || !r.Tombstone || r.Expires == 0 {
			continue // The key has been written again since it expired.
		}
		if serving && r.Form != kv.Plain && o.Events.Orphaned != nil {
			o.Events.Orphaned(key, r.Flags)
		}
		// The previous owner has already reported the keys that expired well before this server took over. The margin
		// of two sweeps covers the keys that it may not have reached.
		told := r.Expires+2*o.Config.SweepInterval.Milliseconds() < o.replica.Clock.ExpiredAt(rng.Since)
		if sink.WantsEvents() && !told {
			sink.Append(changefeed.Change{Key: key, Event: changefeed.Expired})
		}
		if serving && tells && !told {
			o.Events.Gone(key, true)
		}
	}
}

// heldBeforeElection returns the range that contained a ring position when its node began the election that is now
// running, or nil. A reelection keeps Range.Since, so the readers of the change feed expect no gap in the events.
func (o *Owner) heldBeforeElection(at ring.ID) *Range {
	for _, n := range o.Nodes {
		c := n.candidacy.Load()
		if c == nil {
			continue
		}
		for _, rng := range c.had {
			if rng.Node == n && rng.Arc.Contains(at) {
				return rng
			}
		}
	}
	return o.Ranges.At(at) // the election may have just ended
}
