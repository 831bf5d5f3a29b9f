package owner

import (
	"context"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// ListKept returns a page of the stored entries in a key range, together with this server's promise for the start of
// the range. The promise's Filled is zero if the entries cannot be trusted, because an election is in progress. The
// caller checks for damage.
func (o *Owner) ListKept(ctx context.Context, arc ring.Arc, from kv.Cursor, limit int) (l kv.Listing, err error) {
	// Delay new promises until the entries have been read. Otherwise the entries could belong to a newer ballot than
	// the promise that is returned with them.
	defer o.replica.Promises.Inflight.Leave(o.replica.Promises.Inflight.Enter())
	first := arc.After.Next()
	l.Deed = *o.replica.Promises.At(first)
	rng := o.Ranges.At(first)
	l.Owned = l.Deed.Over() || (rng != nil && rng.Ballot == l.Deed.Filled)
	l.Deed.Arc.After = arc.After
	if l.Deed.None() || !ring.Between(arc.After, l.Deed.Arc.Through, arc.Through) {
		l.Deed.Arc.Through = arc.Through
	}
	if l.Entries, err = o.replica.ListWithVotes(ctx, &l.Deed, arc, from, limit); err != nil {
		return kv.Listing{}, err
	}
	for i := range l.Entries {
		entry := &l.Entries[i]
		if o.replica.Early(&kv.Record{Tombstone: entry.Tombstone, Expires: entry.Expires}) {
			entry.Tombstone = false // A scan must not skip a key that this server expired prematurely.
		}
	}
	if l.Deed.Promised != l.Deed.Filled {
		l.Deed.Filled = kv.Ballot{}
	}
	return l, nil
}
