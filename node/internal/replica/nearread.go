package replica

import (
	"slices"

	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// This file contains a replica's part in a near read, which bypasses the owner (docs/decisions/0008-near-reads.md). A
// replica votes for the version that it stores by reporting the ballot under which it is in sync. The read succeeds if
// a majority reports the same version and the same ballot. A replica abstains whenever only the owner can know the
// answer.

// Vote reads a key from the local store into rec, for a near read by this server. The promise is nil if this server is
// not a replica of the key. Otherwise ok reports whether the record counts toward a quorum.
func (r *Replica) Vote(at ring.ID, key []byte, rec *kv.Record) (promise *kv.Promise, ok bool) {
	if r.checkAddressee(kv.Member{}) != nil {
		return nil, false
	}
	defer r.Promises.Inflight.Leave(r.Promises.Inflight.Enter()) // See Fetch.
	promise = r.Promises.At(at)
	if promise.Filled.IsZero() {
		return nil, false
	}
	if len(promise.Group) < 2 || !mayVote(promise) { // the only replica is the owner, which reads the record itself
		return promise, false
	}
	guard, reads := r.guardRead(at, key), r.GuardReads()
	var err error
	*rec, _, err = r.Store.GetAt(at, key)
	intact := reads.IntactAt(at) || mutant.DamagedNearReads.On()
	return promise, err == nil && intact && r.unexpired(rec) && r.Durable(at, rec.Version) && !r.midTxn(guard)
}

// mayVote reports whether a replica with the given promise may vote in a near read. It may not in two cases:
//
//   - It has promised a ballot that is newer than the ballot of its records. The new owner may already have overwritten
//     the key on other replicas (mutant NearPromised).
//   - A change of the replica set is unfinished. The old set may not know of the change. Another candidate could then
//     win there and overwrite the key, while a majority of the new set still agrees on the old value (mutant
//     NearUnfinished).
func mayVote(promise *kv.Promise) bool {
	inSync := promise.Filled == promise.Promised || mutant.NearPromised.On()
	stableSet := promise.Over() || mutant.NearUnfinished.On()
	return inSync && stableSet
}

// txnGuard detects a transaction that overlaps the read of a record. The replica must look for the tag's journal twice:
//
//   - Before the read, because a large transaction can be acknowledged before its keys are written. Its journal could
//     be gone by the time of a later check, although the read has found the old value (mutant NearBehindJournal).
//   - After the read, because a transaction stores its journal before its keys. An earlier check could miss the journal
//     of the version that the read then finds.
type txnGuard struct {
	journal kv.Cursor
	before  bool // the journal existed before the read
}

// guardRead must be called before a record is read for a vote. The caller passes the result to midTxn afterward.
func (r *Replica) guardRead(at ring.ID, key []byte) txnGuard {
	journal := r.journalOf(key)
	if journal.Key != nil && !r.inSyncAlike(at, journal.Place) && !mutant.DividedUnjournaled.On() {
		return txnGuard{journal, true} // Corruption has divided the tag, and this replica may have missed its journal.
	}
	return txnGuard{journal, !mutant.NearBehindJournal.On() && r.hasJournal(journal)}
}

// inSyncAlike reports whether this replica may vote at a second position under the same ballot as at the first.
func (r *Replica) inSyncAlike(first, second ring.ID) bool {
	promise := r.Promises.At(first)
	if promise.Arc.Contains(second) {
		return true
	}
	other := r.Promises.At(second)
	return mayVote(other) && other.Filled == promise.Filled && slices.Equal(other.Group, promise.Group)
}

// midTxn reports whether a record may be part of an unfinished transaction, which a near read must not expose (mutant
// NearHalfway).
func (r *Replica) midTxn(guard txnGuard) bool {
	return (guard.before || r.hasJournal(guard.journal)) && !mutant.NearHalfway.On()
}

// unexpired reports whether a record's TTL allows a near read to return it. Only the owner may declare a record
// expired, and it advances the clocks of a quorum when it does. A replica whose clock has passed the expiry time must
// abstain, or a key could reappear after a client has seen it expire (mutant NearExpired).
func (r *Replica) unexpired(rec *kv.Record) bool {
	return rec.Expires == 0 || (!rec.Tombstone && !r.Clock.Passed(rec.Expires)) || mutant.NearExpired.On()
}

// lookUp reads a record for Fetch. If the caller needs only the version, lookUp skips reading the record, and returns
// one with only Version set. A near read also needs the expiry time, unless it has declared that there is none; see
// Want.Bare.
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
