package replica

import (
	"context"

	"github.com/chordkv/chord/internal/errlike"
	"github.com/chordkv/chord/node/internal/hlc"
	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// Lapsed returns a record as a read is to see it: as a tombstone if it has expired.
func (r *Replica) Lapsed(rec kv.Record) kv.Record {
	if rec.Expires != 0 && !rec.Tombstone && r.Clock.Passed(rec.Expires) && !mutant.ExpiryIgnored.On() {
		rec.Tombstone, rec.Value = true, nil
	}
	return rec
}

// Early reports whether a process whose clock ran far ahead has taken out the value of a record before its time: the
// record is no tombstone yet, and must answer no read.
func (r *Replica) Early(rec *kv.Record) bool {
	return rec.Tombstone && rec.Expires != 0 && !r.Clock.Passed(rec.Expires)
}

// Stored reads a record from the local store. One that has lost its value before its time counts as corrupt.
func (r *Replica) Stored(at ring.ID, key []byte) (rec kv.Record, ok bool, err error) {
	rec, ok, err = r.Store.GetAt(at, key)
	if err == nil && r.Early(&rec) {
		return kv.Record{}, false, errlike.New(kv.ErrCorrupt, "this server removed the value at %v before its TTL had expired", at)
	}
	return rec, ok, err
}

// Expire takes the values of expired records out of the store: so late that they have expired by all clocks that are
// less than Config.MaxClockAhead off.
func (r *Replica) Expire(ctx context.Context) {
	// Bound: the expired records of the store.
	for more := true; more && ctx.Err() == nil; {
		more = r.ExpireSome()
	}
}

// ExpireSome is one batch of Expire, and reports whether there may be more. While this process does not know the
// time, nothing expires.
func (r *Replica) ExpireSome() (more bool) {
	now := r.Runtime.Now()
	if r.Clock.Known(now) != nil {
		return false
	}
	keys, err := r.Store.Expire(now.Add(-r.Config.MaxClockAhead).UnixMilli(), r.Config.BatchRecords)
	r.stirExpired(keys)
	r.Overseer.Expired(keys)
	if len(keys) > 0 && r.Events.Expired != nil {
		r.Events.Expired(len(keys))
	}
	return err == nil && len(keys) == r.Config.BatchRecords
}

// mayPurge reports whether this process may drop a record at its owner's request: what is stored has exactly the
// given version, is a tombstone or has expired, and is old enough by the own clock.
func (r *Replica) mayPurge(at kv.Record, v kv.Version) bool {
	rec, ok, err := r.Store.GetAt(at.Place, at.Key)
	rec = r.Lapsed(rec)
	if err != nil || !ok {
		return false
	}
	if !rec.Tombstone || rec.Version != v || r.Early(&rec) {
		return false
	}
	cutoff := hlc.WallOf(r.Runtime.Now().Add(-r.Config.TombstoneGrace))
	return v.Time < cutoff && r.Config.TombstoneGrace > 0
}

// forgetDeletes is what mutant.TombstoneEarly does.
func (r *Replica) forgetDeletes(records []kv.Record) {
	for i := range records {
		if rec := &records[i]; rec.Tombstone {
			_, _ = r.Store.Drop([]kv.Entry{rec.Entry()})
		}
	}
}

// Strained returns why the store serves worse than those of other processes could, nil if it does not.
func (r *Replica) Strained() error {
	if s, ok := r.Store.(kv.Strainer); ok {
		return s.Strained()
	}
	return r.Store.Writable()
}
