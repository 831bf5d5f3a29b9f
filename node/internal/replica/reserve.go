package replica

import (
	"errors"

	"github.com/chordkv/chord/node/kv"
)

// A store rejects new writes before its disk is completely full. The remaining space is reserved for decided records,
// which other replicas have already stored. If elections and reads could not copy those records, keys would be
// unavailable although a majority of their replicas is up. Store.Replace may use the reserve, so a caller that uses it
// for a new write must check Store.Writable first.

// applyDecided is like apply, but uses the reserved space if the store is full.
func (r *Replica) applyDecided(records []kv.Record) ([]kv.Version, error) {
	versions, err := r.apply(records)
	// A store with a memory limit manages its reserve inside Apply, so there is nothing more to try.
	if !errors.Is(err, kv.ErrStoreFull) || r.Store.Stats().MemoryLimit > 0 {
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

// replaceOlder stores a single record if it is newer than the stored record of its key. It returns the version that is
// stored afterward.
func (r *Replica) replaceOlder(record []kv.Record) (kv.Version, error) {
	rec := &record[0]
	// Bound: each further iteration requires a concurrent write of the same key.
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
