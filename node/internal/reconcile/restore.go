package reconcile

import (
	"slices"

	"github.com/chordkv/chord/node/kv"
)

// This file serves the restore of a ring from backups. No owner exists yet, so nothing else writes to the local store.

// linkedHere reports whether Comparison.Linked selects the local record of a key. An unreadable record counts as
// linked, so that the peer's record replaces it.
func (r *Comparison) linkedHere(d difference) bool {
	rec, ok, err := r.Replica.Store.GetAt(d.place, d.key)
	return err != nil || (ok && r.Linked(&rec))
}

// storeRestored stores fetched records in place of the given versions. A record without a version removes the local
// one.
func (r *Comparison) storeRestored(batch []kv.Record, replaces []kv.Version) error {
	if r.Direction == TakeNewer {
		batch = slices.DeleteFunc(batch, func(rec kv.Record) bool { return r.Linked(&rec) })
		_, err := r.Replica.Fill(r.By, batch, replaces[:len(batch)]) // without a ballot, Fill keeps the newer version
		return err
	}
	var put []kv.Record
	var was []kv.Version
	var drop []kv.Entry
	for i, rec := range batch {
		if rec.Version.IsZero() {
			drop = append(drop, kv.Entry{Place: rec.Place, Key: rec.Key, Version: replaces[i]})
		} else {
			put = append(put, rec)
			was = append(was, replaces[i])
		}
	}
	if _, err := r.Replica.Replace(put, was); err != nil {
		return err
	}
	_, err := r.Replica.Store.Drop(drop)
	return err
}
