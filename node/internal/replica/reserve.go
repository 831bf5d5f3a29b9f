package replica

import (
	"errors"

	"github.com/chordkv/chord/node/kv"
)

// A store rejects new writes before its disk is completely full. The remaining space is reserved for decided records,
// which other replicas have already stored. If elections and reads could not copy those records, keys would be
// unavailable although a majority of their replicas is up. Store.Replace may use the reserve, so a caller that uses it
// for a new write must check Store.Writable first.

// applyDecided is like apply, but uses the reserved space if the store is full. Neutral records may exceed the
// reserve of an in-memory store; see MarkNeutral.
func (r *Replica) applyDecided(records []kv.Record, neutral bool) ([]kv.Version, error) {
	versions, err := r.apply(records)
	if !errors.Is(err, kv.ErrStoreFull) {
		return versions, err
	}
	// The keys of a journal are always accepted. They are no larger than the journal, which blocks its tag until they
	// are stored.
	if !neutral && !r.hasReserve() && !r.Journaled(records[0].Key) {
		return nil, err
	}
	return r.replaceOlder(records)
}

// MarkNeutral changes the arguments of Fill to say that they hold the journal of a transaction that adds no data. The
// mark is that the journal replaces its own version. A replica that is in sync has no other use for that argument.
func MarkNeutral(records []kv.Record, replaces []kv.Version) { replaces[0] = records[0].Version }

// isNeutral reports whether the arguments of Fill have the mark of MarkNeutral.
func isNeutral(records []kv.Record, replaces []kv.Version) bool {
	return len(records) == 1 && kv.IsJournal(records[0].Key) && replaces[0] == records[0].Version
}

// MemoryReserve is the divisor of an in-memory store's limit that gives the size of its reserve.
const MemoryReserve = 4

// CopyReserve is like MemoryReserve, for the part of the reserve that replicated writes and new replicas may use.
const CopyReserve = 16

// hasReserve reports whether Store.Replace may add data. A store on disk protects the end of its reserve itself.
func (r *Replica) hasReserve() bool {
	stats := r.Store.Stats()
	switch {
	case stats.MemoryLimit == 0:
		return true
	case stats.MemoryBytes < stats.MemoryLimit:
		return r.Store.Writable() == nil // otherwise the machine is out of memory
	}
	return stats.MemoryBytes-stats.MemoryLimit < stats.MemoryLimit/MemoryReserve
}

// ApplyInReserve is like ApplyBy, but uses the reserved space of the store. The owner calls it for its own store, after
// it has checked how much of the reserve is left.
func (r *Replica) ApplyInReserve(by kv.Ballot, records []kv.Record) ([]kv.Version, error) {
	defer r.Promises.Inflight.Leave(r.Promises.Inflight.Enter())
	if err := r.acceptsAll(by, records); err != nil {
		return nil, err
	}
	return r.replaceOlder(records)
}

// replaceOlder stores the records that are newer than the stored records of their keys. It returns the versions that
// are stored afterward.
func (r *Replica) replaceOlder(records []kv.Record) ([]kv.Version, error) {
	versions := make([]kv.Version, len(records))
	// Bound: each iteration stores a record of every key, unless there is a concurrent write of that key.
	for {
		var newer []kv.Record
		var replaced []kv.Version
		for i := range records {
			rec := &records[i]
			there, err := r.Store.VersionAt(rec.Place, rec.Key)
			if err != nil {
				return nil, err
			}
			versions[i] = there
			if rec.Version.Newer(there) {
				newer = append(newer, *rec)
				replaced = append(replaced, there)
			} else if !r.Durable(rec.Place, there) { // the caller takes the result as an acknowledgment
				if err := r.AwaitDurable(r.Context, rec.Place, rec.Key, there); err != nil {
					return nil, err
				}
			}
		}
		if len(newer) == 0 {
			return versions, nil
		}
		if _, err := r.Replace(newer, replaced); err != nil {
			return nil, err
		}
	}
}

// checkFillCapacity returns an error if the store has no space for the records with which an owner brings this replica
// in sync. A current replica may use the reserve because it lacks only a few records. A new replica needs all of them,
// so it may use only CopyReserve, and only in memory. The other replicas of a full ring use that much too.
func (r *Replica) checkFillCapacity(records []kv.Record) error {
	full := r.Store.Writable()
	if full == nil {
		return nil
	}
	stats := r.Store.Stats()
	excess := stats.MemoryBytes - stats.MemoryLimit
	if stats.MemoryLimit > 0 && excess >= 0 { // otherwise the disk or the machine's memory is full
		for i := range records {
			excess += int64(records[i].Size())
		}
		if excess < stats.MemoryLimit/CopyReserve {
			return nil
		}
	}
	for i := range records {
		hasValue := !records[i].Tombstone && !records[i].Version.IsZero()
		if hasValue && !kv.Has(r.Promises.At(records[i].Place).Group, r.Self()) {
			// Deletes are not replicated to a partial copy. The sweep frees it once the server has stepped aside.
			r.OnStoreFull()
			return full
		}
	}
	return nil
}
