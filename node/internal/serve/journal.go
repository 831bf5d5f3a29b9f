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
func (c *txn) apply(abort *authority) error {
	err := c.write()
	if errors.Is(err, kv.ErrStoreFull) && !errors.Is(err, kv.ErrUnknown) { // no key has changed
		if _, failed := c.doAs(abort, kv.Op{Kind: kv.OpDelete, Key: c.journal}); failed == nil {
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
func (c *txn) note(deadline int64) error {
	if mutant.Unjournaled.On() {
		return nil
	}
	op := c.journalOp()
	op.Deadline = deadline
	_, err := c.do(op)
	return err
}

func (c *txn) journalOp() kv.Op {
	size := len(c.request)
	for i := range c.parts {
		size += len(c.parts[i].Key) + len(c.parts[i].Value) + 40
	}
	value := append(make([]byte, 0, size), c.request[:]...)
	return kv.Op{Kind: kv.OpPut, Key: c.journal, Value: kv.AppendParts(value, c.parts)}
}

// write applies the changes to the keys. Each write has its own request ID, so that a retry recognizes it. A full store
// accepts deletes but may reject puts, so the deletes come last if a replica is known to be full.
func (c *txn) write() error {
	s := c.server
	ordered := s.replica.Store.Writable() != nil || s.full.Count.Load() > 0
	var rounds [2][]kv.Op
	for i, part := range c.parts {
		if part.Reads() {
			continue
		}
		part.If = kv.Always
		part.Version = kv.Version{}
		part.Request = partOf(c.request, i)
		if ordered && part.Kind == kv.OpDelete {
			rounds[1] = append(rounds[1], part)
		} else {
			rounds[0] = append(rounds[0], part)
		}
	}
	partial := false // some keys have changed
	for _, writes := range rounds {
		answers, err := c.do(writes...)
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
func (c *txn) finish() error {
	found, err := c.stored(c.journal)
	if err != nil || !found.Exists() || mutant.JournalMissed.On() {
		return err
	}
	left := *c
	left.shrinks = true // the journal blocks its tag, deletes included, until it is finished
	left.parts, err = (&kv.Op{Value: found.Value[min(len(left.request), len(found.Value)):]}).Parts()
	if err != nil {
		return fmt.Errorf("%w: transaction journal: %w", kv.ErrCorrupt, err)
	}
	copy(left.request[:], found.Value)
	counts := true
	for i := range left.parts {
		same, err := left.asFound(i)
		if err != nil {
			return err
		}
		counts = counts && same
	}
	by := authority{ballot: c.ballot}
	if !counts { // nobody can tell any more whether its programs were applied
		table, err := decodeReceipts(found.Receipts)
		if err != nil {
			return err
		}
		table.loseReplies(1)
		by.receipts = table.encode()
		by.setsReceipts = true
	} else {
		if err := left.note(0); err != nil { // maybe not most members have it
			return err
		}
		if err := left.write(); err != nil {
			return err
		}
	}
	_, err = c.doAs(&by, kv.Op{Kind: kv.OpDelete, Key: c.journal})
	return err
}

// asFound reports whether a key is as the change has found it, or has left it. If neither, the journal has come to
// light late, or its changes were made long ago.
func (c *txn) asFound(i int) (bool, error) {
	part := &c.parts[i]
	r, err := c.stored(part.Key)
	made := !part.Reads() && r.Request == partOf(c.request, i)
	return made || r.Version == part.Version || r.Version.IsZero(), err // zero: what was there has expired or was deleted, and is forgotten
}

// stored returns the record of a key in the local store. If it cannot be read there, it is fetched from other members
// first.
func (c *txn) stored(key []byte) (kv.Record, error) {
	place, err := c.server.PlaceOf(key)
	if err != nil {
		return kv.Record{}, err
	}
	r, _, err := c.server.replica.Stored(place, key)
	if errors.Is(err, kv.ErrCorrupt) {
		if _, err = c.do(kv.Op{Kind: kv.OpGet, Key: key}); err == nil {
			r, _, err = c.server.replica.Stored(place, key)
		}
	}
	return r, err
}

// forget deletes the journal when all is done. Nothing else may happen to the tag before most members have forgotten
// it.
func (c *txn) forget() {
	s, pause := c.server, time.Millisecond
	// Bound: the range. With another ballot, whoever comes next finds the journal, and that all is done.
	for {
		_, err := c.do(kv.Op{Kind: kv.OpDelete, Key: c.journal})
		if err == nil || errors.Is(err, kv.ErrSuperseded) || errors.Is(err, kv.ErrNotOwner) {
			return
		}
		if err := s.Runtime.Sleep(s.Context, s.Jitter(pause)); err != nil {
			return
		}
		pause = min(2*pause, s.Config.ReplicaTimeout)
	}
}
