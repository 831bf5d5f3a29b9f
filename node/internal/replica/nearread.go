package replica

import (
	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// This file has a replica's part in a read that bypasses the owner: see docs/decisions/0008-near-reads.md. The replica
// votes for the version that it stores by naming the ballot under which it has that version.

// Vote reads a key from the local store into rec, for a near read by this server. The promise is nil if this server is
// not a replica of the key. Otherwise ok reports whether the record counts toward a quorum.
func (r *Replica) Vote(at ring.ID, key []byte, rec *kv.Record) (d *kv.Promise, ok bool) {
	if r.checkAddressee(kv.Member{}) != nil {
		return nil, false
	}
	defer r.Promises.Inflight.Leave(r.Promises.Inflight.Enter()) // see Fetch
	d = r.Promises.At(at)
	if d.Filled.IsZero() {
		return nil, false
	}
	if len(d.Group) < 2 || !mayVote(d) { // the only replica is the owner, which reads the record itself
		return d, false
	}
	var err error
	*rec, _, err = r.Store.GetAt(at, key)
	return d, err == nil && r.unexpired(rec) && r.Durable(at, rec.Version) && !r.midTxn(key)
}

// mayVote reports whether no election or membership change is in progress for a key with promise d.
func mayVote(d *kv.Promise) bool {
	return (d.Filled == d.Promised || mutant.NearPromised.On()) && (d.Over() || mutant.NearUnfinished.On())
}

// midTxn reports whether a record may be part of an unfinished transaction. The caller must have read the record
// already: a journal is stored before its keys, so an earlier check could miss the journal of the version read.
func (r *Replica) midTxn(key []byte) bool { return r.Journaled(key) && !mutant.NearHalfway.On() }

// unexpired reports whether a near read may return a record. Only the owner can say that a record has expired, and it
// advances the clocks of a quorum when it does.
func (r *Replica) unexpired(rec *kv.Record) bool {
	return rec.Expires == 0 || (!rec.Tombstone && !r.Clock.Passed(rec.Expires)) || mutant.NearExpired.On()
}

// lookUp reads the record that a call of Fetch wants. If the version is all that the caller needs, the record has no
// other fields. A near read needs more unless it says that its record has no expiry: see Want.Bare.
func (r *Replica) lookUp(by kv.Ballot, at ring.ID, w *kv.Want) (rec kv.Record, ok bool, err error) {
	versionMaySuffice := !w.Have.IsZero() && w.Request == (kv.RequestID{}) && (w.Bare || !by.IsZero())
	if versionMaySuffice {
		rec.Version, err = r.Store.VersionAt(at, w.Key)
		if err != nil || w.Bare || rec.Version == w.Have {
			return rec, !rec.Version.IsZero(), err
		}
	}
	return r.Store.GetAt(at, w.Key)
}
