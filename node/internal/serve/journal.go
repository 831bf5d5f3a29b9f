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

// apply writes the keys once a majority has the journal. If the store is too full for any of them, apply aborts the
// transaction by deleting the journal under the given authority.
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

// note writes the journal: the request that the change is of, and what the keys become. The journal commits the
// transaction, so only its write has a deadline.
func (tx *txn) writeJournal(deadline int64) error {
	if mutant.Unjournaled.On() {
		return nil
	}
	op := tx.journalOp()
	op.Deadline = deadline
	_, err := tx.do(op)
	return err
}

func (tx *txn) journalOp() kv.Op {
	size := len(tx.request)
	for i := range tx.parts {
		size += len(tx.parts[i].Key) + len(tx.parts[i].Value) + 40
	}
	value := append(make([]byte, 0, size), tx.request[:]...)
	return kv.Op{Kind: kv.OpPut, Key: tx.journal, Value: kv.AppendParts(value, tx.parts)}
}

// write applies the changes to the keys. Each write has its own request ID, so that a retry recognizes it. A full store
// accepts deletes but may reject puts, so the deletes come last if a replica is known to be full.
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

// partOf returns the request id of a part of a request.
func partOf(r kv.RequestID, i int) kv.RequestID {
	binary.BigEndian.PutUint32(r[12:], binary.BigEndian.Uint32(r[12:])+uint32(i)+1)
	return r
}

// finish completes the transaction in the local store's journal, if there is one.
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
	if !valid { // nobody can tell any more whether its programs were applied
		table, err := decodeReceipts(record.Receipts)
		if err != nil {
			return err
		}
		table.loseReplies(1)
		by.receipts = table.encode()
		by.setsReceipts = true
	} else {
		if err := unfinished.writeJournal(0); err != nil { // maybe not most members have it
			return err
		}
		if err := unfinished.writeKeys(); err != nil {
			return err
		}
	}
	_, err = tx.doAs(&by, kv.Op{Kind: kv.OpDelete, Key: tx.journal})
	return err
}

// matchesJournal reports whether a key is as the change has record it, or has left it. If neither, the journal has come to
// light late, or its changes were made long ago.
func (tx *txn) matchesJournal(i int) (bool, error) {
	part := &tx.parts[i]
	r, err := tx.stored(part.Key)
	made := !part.Reads() && r.Request == partOf(tx.request, i)
	return made || r.Version == part.Version || r.Version.IsZero(), err // zero: what was there has expired or was deleted, and is forgotten
}

// stored returns the record of a key in the local store. If it cannot be read there, it is fetched from other members
// first.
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

// forget deletes the journal when all is done. Nothing else may happen to the tag before most members have forgotten
// it.
func (tx *txn) deleteJournal() {
	s, pause := tx.server, time.Millisecond
	// Bound: the range. With another ballot, whoever comes next finds the journal, and that all is done.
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
