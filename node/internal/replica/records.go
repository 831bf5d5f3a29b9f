package replica

import (
	"errors"
	"fmt"
	"slices"

	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// Each function in this file accesses the store on behalf of a ballot. It stays in Promises.Inflight from the ballot
// check to the end of the access, so that no promise can be granted in between. Copies and drops use bulkAccesses
// instead.

// ApplyBy stores an owner's records if this server accepts the owner's ballot. For each key, the newer version wins.
// ApplyBy returns the versions that are stored afterward.
func (r *Replica) ApplyBy(by kv.Ballot, records []kv.Record) ([]kv.Version, error) {
	answers := make([]kv.PartAnswer, 1)
	r.applyParts([]kv.Part{{By: by, Records: records}}, answers)
	return answers[0].Versions, answers[0].Err
}

// ApplyDecidedBy is like ApplyBy, for records that other replicas have already stored. Such records may use the
// reserved space of a full store; see reserve.go.
func (r *Replica) ApplyDecidedBy(by kv.Ballot, records []kv.Record) ([]kv.Version, error) {
	defer r.Promises.Inflight.Leave(r.Promises.Inflight.Enter())
	for i := range records {
		if err := r.Accepts(by, records[i].Place); err != nil {
			return nil, err
		}
	}
	return r.applyDecided(records, false)
}

// ReplaceBy is like ApplyBy, but performs a compare-and-set: records[i] is written only if the stored version is
// stored[i]. It reports which records were written.
func (r *Replica) ReplaceBy(by kv.Ballot, records []kv.Record, stored []kv.Version) ([]bool, error) {
	defer r.Promises.Inflight.Leave(r.Promises.Inflight.Enter())
	for i := range records {
		if err := r.Accepts(by, records[i].Place); err != nil {
			return nil, err
		}
	}
	return r.Replace(records, stored)
}

// DropBy removes entries from the store, and returns how many it has removed. It fails if this server has promised a
// newer ballot for any of them, because that candidate may rely on the records.
func (r *Replica) DropBy(by kv.Ballot, entries []kv.Entry) (int, error) {
	places := make([]ring.ID, len(entries))
	for i := range entries {
		places[i] = entries[i].Place
	}
	defer r.Promises.bulk.leave(r.Promises.bulk.enter(places, &r.Promises.Table))
	for _, e := range entries {
		if promise := r.Promises.At(e.Place); promise.Promised.Newer(by) {
			return 0, kv.Superseded(promise.Promised)
		}
	}
	r.notePurged(entries)
	return r.Store.Drop(entries)
}

// Fill writes the records with which a candidate or an owner synchronizes this replica. records[i] replaces the version
// replaces[i], even if that version is newer. A record without a version only deletes that version. Fill returns the
// versions that are stored afterward.
//
// A record that is newer than replaces[i] replaces any older version. An owner forwards its new writes in this way
// while it copies the range, so the two can arrive in any order, and the newer one stays (mutant FillOverwrites).
//
// The ballot must be exactly the one that this server has promised. Otherwise a deposed owner could overwrite the
// records of a newer one, or an older owner could write between the copy and the Settle that certifies it (mutant
// FillUnpromised).
//
// If the replica is already in sync under the ballot, it may have accepted writes that are newer than the sender's
// records. Fill then keeps the newer version of each key, and deletes only tombstones that are due to be purged.
func (r *Replica) Fill(by kv.Ballot, records []kv.Record, replaces []kv.Version) ([]kv.Version, error) {
	defer r.Promises.bulk.leave(r.enterBulk(records))
	if len(replaces) != len(records) {
		return nil, fmt.Errorf("%w: the request lists %d versions to replace, but has %d records", kv.ErrInvalid, len(replaces), len(records))
	}
	if err := r.checkFillCapacity(records); err != nil {
		return nil, err
	}
	var put, newer []kv.Record
	var was []kv.Version
	var drop []kv.Entry
	for i := range records {
		switch promise := r.Promises.At(records[i].Place); {
		case promise.Promised.Newer(by) && !mutant.FillUnpromised.On():
			return nil, kv.Superseded(promise.Promised)
		case promise.Promised != by && !mutant.FillUnpromised.On():
			return nil, kv.ErrNotFilled
		case promise.Filled == by: // The replica is already in sync.
			if !records[i].Version.IsZero() {
				newer = append(newer, records[i])
			} else if r.mayPurge(records[i], replaces[i]) {
				drop = append(drop, kv.Entry{Place: records[i].Place, Key: records[i].Key, Version: replaces[i]})
			}
		case records[i].Version.IsZero():
			drop = append(drop, kv.Entry{Place: records[i].Place, Key: records[i].Key, Version: replaces[i]})
		default:
			put = append(put, records[i])
			was = append(was, replaces[i])
		}
	}
	if len(put) > 0 {
		if err := r.replaceOrAdvance(put, was); err != nil {
			return nil, err
		}
	}
	if len(newer) > 0 {
		if _, err := r.applyDecided(newer, isNeutral(records, replaces)); err != nil {
			return nil, err
		}
	}
	if len(drop) > 0 {
		r.replacing(slices.DeleteFunc(slices.Clone(records), func(record kv.Record) bool { return !record.Version.IsZero() }))
		if _, err := r.Store.Drop(drop); err != nil {
			return nil, err
		}
	}
	r.Remember(records)
	versions := make([]kv.Version, len(records))
	for i := range records {
		var err error
		if versions[i], err = r.Store.VersionAt(records[i].Place, records[i].Key); err != nil {
			return nil, err
		}
	}
	return versions, nil
}

// enterBulk registers a copy of records in bulkAccesses.
func (r *Replica) enterBulk(records []kv.Record) *bulkAccess {
	places := make([]ring.ID, len(records))
	for i := range records {
		places[i] = records[i].Place
	}
	return r.Promises.bulk.enter(places, &r.Promises.Table)
}

// replaceOrAdvance is like Replace, but a record that is newer than its expected version also replaces any other older
// version (mutant FillNamedOnly).
func (r *Replica) replaceOrAdvance(records []kv.Record, expected []kv.Version) error {
	if mutant.FillOverwrites.On() {
		for i := range records {
			expected[i], _ = r.Store.VersionAt(records[i].Place, records[i].Key)
		}
	}
	replaced, err := r.Replace(records, expected)
	if err != nil {
		return err
	}
	var rest []kv.Record
	for i := range records {
		if !replaced[i] && records[i].Version.Newer(expected[i]) && !mutant.FillNamedOnly.On() {
			rest = append(rest, records[i])
		}
	}
	if len(rest) == 0 {
		return nil
	}
	if _, err = r.apply(rest); errors.Is(err, kv.ErrStoreFull) { // Like Replace, this function may use the reserve.
		_, err = r.replaceOlder(rest)
	}
	return err
}

// ReadBy reads a record from the local store if this server accepts the owner's ballot.
func (r *Replica) ReadBy(by kv.Ballot, at ring.ID, key []byte) (kv.Record, error) {
	defer r.Promises.Inflight.Leave(r.Promises.Inflight.Enter())
	if err := accepts(r.Promises.At(at), by); err != nil {
		return kv.Record{}, err
	}
	// Only an election ends an owner's damage, and it waits for this read.
	rec, _, err := r.Stored(at, key)
	if r.DamagedAt(at) && !mutant.DamagedOwnerReads.On() {
		return kv.Record{}, ErrDamaged
	}
	return rec, err
}

// Keep stores a record that other replicas already have. If this server expired the same version prematurely, Keep also
// restores its value.
func (r *Replica) Keep(by kv.Ballot, rec kv.Record) error {
	_, err := r.ApplyBy(by, []kv.Record{rec})
	if err == nil && rec.Expires != 0 && !rec.Tombstone {
		_, err = r.ReplaceBy(by, []kv.Record{rec}, []kv.Version{rec.Version})
	}
	return err
}
