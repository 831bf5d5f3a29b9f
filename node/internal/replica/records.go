package replica

import (
	"fmt"

	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// ApplyBy is applyParts for records of one ballot.
func (r *Replica) ApplyBy(by kv.Ballot, records []kv.Record) ([]kv.Version, error) {
	answers := make([]kv.PartAnswer, 1)
	r.applyParts([]kv.Part{{By: by, Records: records}}, answers)
	return answers[0].Versions, answers[0].Err
}

// ApplyDecidedBy is ApplyBy for records that have been decided already, which a full store takes, too.
func (r *Replica) ApplyDecidedBy(by kv.Ballot, records []kv.Record) ([]kv.Version, error) {
	defer r.Promises.Inflight.Leave(r.Promises.Inflight.Enter())
	for i := range records {
		if err := r.Accepts(by, records[i].Place); err != nil {
			return nil, err
		}
	}
	return r.applyDecided(records)
}

// ReplaceBy is ApplyBy for records that an owner makes from those in its own store: each replaces exactly the stored
// version that is given for it.
func (r *Replica) ReplaceBy(by kv.Ballot, records []kv.Record, stored []kv.Version) ([]bool, error) {
	defer r.Promises.Inflight.Leave(r.Promises.Inflight.Enter())
	for i := range records {
		if err := r.Accepts(by, records[i].Place); err != nil {
			return nil, err
		}
	}
	return r.Replace(records, stored)
}

// DropBy removes entries from the store, unless this process has promised a newer ballot there, whose proposer may
// count on them.
func (r *Replica) DropBy(by kv.Ballot, entries []kv.Entry) (int, error) {
	defer r.Promises.Inflight.Leave(r.Promises.Inflight.Enter())
	for _, e := range entries {
		if d := r.Promises.At(e.Place); d.Promised.Newer(by) {
			return 0, kv.Superseded(d.Promised)
		}
	}
	return r.Store.Drop(entries)
}

// Fill stores the records that a proposer or owner gives to this process, which has promised its ballot and lacks its
// records. A record is put in the place of exactly the given version; one without a Version only removes that. Fill
// returns the versions that are stored afterwards.
func (r *Replica) Fill(by kv.Ballot, records []kv.Record, replaces []kv.Version) ([]kv.Version, error) {
	defer r.Promises.Inflight.Leave(r.Promises.Inflight.Enter())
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
		switch d := r.Promises.At(records[i].Place); {
		case d.Promised.Newer(by) && !mutant.FillUnpromised.On():
			return nil, kv.Superseded(d.Promised)
		case d.Promised != by && !mutant.FillUnpromised.On():
			return nil, kv.ErrNotFilled
		case d.Filled == by: // another task has filled this process already, and what has been written since stays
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
		if _, err := r.Replace(put, was); err != nil {
			return nil, err
		}
	}
	if len(newer) > 0 {
		if _, err := r.applyDecided(newer); err != nil {
			return nil, err
		}
	}
	if len(drop) > 0 {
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

// ReadBy reads a record in the local store for the owner with a ballot.
func (r *Replica) ReadBy(by kv.Ballot, at ring.ID, key []byte) (kv.Record, error) {
	defer r.Promises.Inflight.Leave(r.Promises.Inflight.Enter())
	if err := r.Accepts(by, at); err != nil {
		return kv.Record{}, err
	}
	rec, _, err := r.Stored(at, key)
	return rec, err
}

// Keep makes sure that the local store has a record that other members have, with its value: that may have expired here
// before its time.
func (r *Replica) Keep(by kv.Ballot, rec kv.Record) error {
	_, err := r.ApplyBy(by, []kv.Record{rec})
	if err == nil && rec.Expires != 0 && !rec.Tombstone {
		_, err = r.ReplaceBy(by, []kv.Record{rec}, []kv.Version{rec.Version})
	}
	return err
}
