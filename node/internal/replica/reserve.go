package replica

import (
	"errors"

	"github.com/chordkv/chord/node/kv"
)

// A store refuses new records before its disk is full. The space that is left is for records that have been decided
// already: if elections and reads could not copy them, keys would be closed although most of their copies are there.
// Store.Replace takes such records, as no caller uses it for new ones without asking Store.Writable before.

// applyDecided is apply for records that have been decided already, which may use the space that is left.
func (r *Replica) applyDecided(records []kv.Record) ([]kv.Version, error) {
	versions, err := r.apply(records)
	if !errors.Is(err, kv.ErrStoreFull) || r.Store.Stats().MemoryLimit > 0 { // in memory, Apply has a reserve for them itself
		return versions, err
	}
	versions = make([]kv.Version, len(records))
	for i := range records {
		if versions[i], err = r.replaceOlder(records[i : i+1]); err != nil {
			return nil, err
		}
	}
	return versions, nil
}

// replaceOlder stores a record if it is newer than the stored one with its key, and returns the version that is
// stored then.
func (r *Replica) replaceOlder(record []kv.Record) (kv.Version, error) {
	rec := &record[0]
	// Bound: another write of the key has come between each time.
	for {
		there, err := r.Store.VersionAt(rec.Place, rec.Key)
		if err != nil {
			return there, err
		}
		if !rec.Version.Newer(there) {
			if !r.Durable(rec.Place, there) { // the caller takes the result as an acknowledgment
				err = r.AwaitDurable(r.Context, rec.Place, rec.Key, there)
			}
			return there, err
		}
		done, err := r.Replace(record, []kv.Version{there})
		if err != nil || done[0] {
			return rec.Version, err
		}
	}
}

// checkFillCapacity returns an error if the store has no space for the records with which an owner brings this replica
// in sync. A current replica may use the reserve because it lacks only a few records. A new replica may not, because it
// needs all of them.
func (r *Replica) checkFillCapacity(records []kv.Record) error {
	full := r.Store.Writable()
	if full == nil {
		return nil
	}
	for i := range records {
		hasValue := !records[i].Tombstone && !records[i].Version.IsZero()
		if hasValue && !kv.Has(r.Promises.At(records[i].Place).Group, r.Self()) {
			return full
		}
	}
	return nil
}
