package serve

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
)

// This file writes, applies and recovers the journal of a transaction. txn.go describes the protocol.

// apply writes the keys. The caller must have committed the journal. If a full store rejects the writes and no key has
// changed, apply aborts the transaction by deleting the journal under the given authority. After any other failure the
// journal remains and will be applied later, so the outcome is unknown.
func (tx *txn) apply(abort *authority) error {
	err := tx.writeKeys()
	if errors.Is(err, kv.ErrStoreFull) && !errors.Is(err, kv.ErrUnknown) { // no key has changed
		if _, failed := tx.doAs(abort, kv.Op{Kind: kv.OpDelete, Key: tx.journal}); failed == nil {
			return err
		}
	}
	if err != nil {
		return fmt.Errorf("%w: %w", kv.ErrUnknown, err)
	}
	return nil
}

// writeJournal stores the journal at a quorum, which commits the transaction. Without the journal, an owner that failed
// between two keys would leave the transaction half applied (mutant.Unjournaled). Only this write has a deadline,
// because a committed transaction must be completed however long that takes.
func (tx *txn) writeJournal(deadline int64) error {
	if mutant.Unjournaled.On() {
		return nil
	}
	op := tx.journalOp()
	op.Deadline = deadline
	_, err := tx.do(op)
	return err
}

// journalOp returns the put that stores the journal. The value is the request ID, followed by the parts.
func (tx *txn) journalOp() kv.Op {
	size := len(tx.request)
	for i := range tx.parts {
		size += len(tx.parts[i].Key) + len(tx.parts[i].Value) + 40
	}
	value := append(make([]byte, 0, size), tx.request[:]...)
	return kv.Op{Kind: kv.OpPut, Key: tx.journal, Value: kv.AppendParts(value, tx.parts)}
}

// writeKeys applies the changes to the keys. Each write has a request ID that is derived from the transaction's, so
// repeating writeKeys is harmless. A full store accepts deletes but may reject puts. If a replica is known to be full,
// the deletes therefore come last, so that the transaction can still be aborted when the puts fail.
func (tx *txn) writeKeys() error {
	s := tx.server
	ordered := s.replica.Store.Writable() != nil || s.full.Count.Load() > 0
	var rounds [2][]kv.Op
	for i, part := range tx.parts {
		if part.Reads() {
			continue
		}
		part.If = kv.Always
		part.Version = kv.Version{}
		part.Request = partOf(tx.request, i)
		if ordered && part.Kind == kv.OpDelete {
			rounds[1] = append(rounds[1], part)
		} else {
			rounds[0] = append(rounds[0], part)
		}
	}
	partial := false // some keys have changed
	for _, writes := range rounds {
		answers, err := tx.do(writes...)
		partial = partial || slices.ContainsFunc(answers, func(a kv.Answer) bool { return a.Err == nil })
		if partial && errors.Is(err, kv.ErrStoreFull) { // the journal must stay, so that the rest is applied later
			return fmt.Errorf("%w: %w", kv.ErrUnknown, err)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// partOf derives the request ID of part i of a transaction from the transaction's request ID.
func partOf(r kv.RequestID, i int) kv.RequestID {
	binary.BigEndian.PutUint32(r[12:], binary.BigEndian.Uint32(r[12:])+uint32(i)+1)
	return r
}

// recoverJournal completes the transaction in the tag's journal, if the local store has one. An earlier owner or a
// failed attempt may have left it. Operations that ignored the journal would see a partial transaction
// (mutant.JournalMissed).
//
// If any key has been changed by another write, the journal is obsolete, and is deleted without being applied.
func (tx *txn) recoverJournal() error {
	record, err := tx.stored(tx.journal)
	if err != nil || !record.Exists() || mutant.JournalMissed.On() {
		return err
	}
	unfinished := *tx
	unfinished.shrinks = true // the journal blocks its tag, deletes included, until it is finished
	unfinished.parts, err = (&kv.Op{Value: record.Value[min(len(unfinished.request), len(record.Value)):]}).Parts()
	if err != nil {
		return fmt.Errorf("%w: transaction journal: %w", kv.ErrCorrupt, err)
	}
	copy(unfinished.request[:], record.Value)
	valid := true
	for i := range unfinished.parts {
		same, err := unfinished.matchesJournal(i)
		if err != nil {
			return err
		}
		valid = valid && same
	}
	by := authority{ballot: tx.ballot}
	if !valid {
		// It is no longer possible to tell whether the journal's programs were applied. Their receipts stay but lose
		// their replies, so a retry reports an unknown outcome instead of running again.
		table, err := decodeReceipts(record.Receipts)
		if err != nil {
			return err
		}
		table.loseReplies(1)
		by.receipts = table.encode()
		by.setsReceipts = true
	} else {
		// The journal may be stored on a minority only, so commit it before any key changes.
		if err := unfinished.writeJournal(0); err != nil {
			return err
		}
		if err := unfinished.writeKeys(); err != nil {
			return err
		}
	}
	_, err = tx.doAs(&by, kv.Op{Kind: kv.OpDelete, Key: tx.journal})
	return err
}

// matchesJournal reports whether the key of part i is either unchanged since the transaction read it, or holds the
// transaction's own write. Any other state has one of two causes. Either the journal was never committed and has
// surfaced after later writes, or the transaction was completed long ago.
func (tx *txn) matchesJournal(i int) (bool, error) {
	part := &tx.parts[i]
	r, err := tx.stored(part.Key)
	made := !part.Reads() && r.Request == partOf(tx.request, i)
	// The version is zero if the key was deleted or has expired, and its tombstone has been purged.
	return made || r.Version == part.Version || r.Version.IsZero(), err
}

// stored returns the record of a key in the local store. If that record is corrupt, stored first restores it from the
// other replicas with a gathered read.
func (tx *txn) stored(key []byte) (kv.Record, error) {
	place, err := tx.server.PlaceOf(key)
	if err != nil {
		return kv.Record{}, err
	}
	r, _, err := tx.server.replica.Stored(place, key)
	if errors.Is(err, kv.ErrCorrupt) {
		if _, err = tx.do(kv.Op{Kind: kv.OpGet, Key: key}); err == nil {
			r, _, err = tx.server.replica.Stored(place, key)
		}
	}
	return r, err
}

// deleteJournal deletes the journal after the keys have been written. The caller must keep the tag locked until
// deleteJournal returns. Otherwise a later owner could find the journal together with keys that have changed since.
func (tx *txn) deleteJournal() {
	s, pause := tx.server, time.Millisecond
	// Bound: the loop ends when the server loses the key range. After an election, the next operation on the tag recovers
	// the journal.
	for {
		_, err := tx.do(kv.Op{Kind: kv.OpDelete, Key: tx.journal})
		if err == nil || errors.Is(err, kv.ErrSuperseded) || errors.Is(err, kv.ErrNotOwner) {
			return
		}
		if err := s.Runtime.Sleep(s.Context, s.Jitter(pause)); err != nil {
			return
		}
		pause = min(2*pause, s.Config.ReplicaTimeout)
	}
}
