package owner

import (
	"github.com/chordkv/chord/node/internal/hlc"
	"github.com/chordkv/chord/node/kv"
)

// Expired tells of the keys whose time is over, as far as this process owns them. Every member takes out their values,
// but only one is the owner.
func (o *Owner) Expired(keys [][]byte) {
	tells := o.Events.TellsGone()
	if !tells && o.Events.Orphaned == nil {
		return
	}
	for _, key := range keys {
		at, err := o.PlaceOf(key)
		if err != nil {
			return // it has left its ring
		}
		e := o.Ranges.At(at)
		if e == nil {
			continue
		}
		r, _, err := o.replica.Store.GetAt(at, key)
		if err != nil || !r.Tombstone || r.Expires == 0 {
			continue // it has been written meanwhile
		}
		if r.Form != kv.Plain && o.Events.Orphaned != nil {
			o.Events.Orphaned(key, r.Flags)
		}
		// An earlier owner has told of what had expired before this one came, but for its latest sweep.
		told := uint64(r.Expires)<<16+hlc.SpanOf(2*o.Config.SweepInterval) < e.Since
		if tells && !told {
			o.Events.Gone(key, true)
		}
	}
}
