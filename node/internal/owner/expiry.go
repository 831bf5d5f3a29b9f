package owner

import (
	changefeed "github.com/chordkv/chord/internal/feed"
	"github.com/chordkv/chord/node/internal/hlc"
	"github.com/chordkv/chord/node/kv"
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
		if r.Form != kv.Plain && o.Events.Orphaned != nil {
			o.Events.Orphaned(key, r.Flags)
		}
		// The previous owner has already reported the keys that expired well before this server took over. The margin
		// of two sweeps covers the keys that it may not have reached.
		told := uint64(r.Expires)<<16+hlc.SpanOf(2*o.Config.SweepInterval) < rng.Since
		if sink.WantsEvents() && !told {
			sink.Append(changefeed.Change{Key: key, Event: changefeed.Expired})
		}
		if tells && !told {
			o.Events.Gone(key, true)
		}
	}
}
