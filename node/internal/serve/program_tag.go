package serve

import (
	"errors"

	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
)

// This file runs the programs of a hash tag. A turn that has used several keys commits like a transaction (see txn.go),
// and stores its receipts in the journal's record. While more programs are waiting, the owner keeps the tag locked and
// lets each journal overwrite the previous one. That saves the deletion of the journal, so a turn takes two round trips
// instead of three.

// drainTag runs the programs of a tag until its queue is empty.
func (s *Server) drainTag(q *queue) {
	latch := s.tags.at(q.place)
	// Bound: each iteration answers programs, or counts toward maxConflicts.
	for {
		released := q.release()
		if released {
			return
		}
		locked := s.lockFor(q, latch)
		if !locked {
			continue
		}
		applied := s.runTagTurn(q, nil)
		// Bound: each iteration answers programs, or counts toward maxConflicts.
		for applied != nil && !q.empty() && !latch.contended() {
			applied = s.runTagTurn(q, applied)
		}
		if applied == nil {
			latch.unlock()
			continue
		}
		// Without a quorum, the deletion takes a long time. It runs on another task, so that this task can time out the
		// programs that are waiting.
		s.Runtime.Go(func() {
			applied.deleteJournal()
			latch.unlock()
		})
	}
}

// runTagTurn runs and commits one turn. applied is the transaction of an earlier turn whose keys have been written but
// whose journal still exists, or nil. runTagTurn returns the value of applied for the next turn. If a failure leaves a
// journal behind and the result is nil, the next operation on the tag recovers that journal first.
func (s *Server) runTagTurn(q *queue, applied *txn) *txn {
	t := s.newTurn(q)
	defer t.end()
	ready := t.run(applied)
	// If the ballot has changed, readJournal has already recovered the previous turn's journal, as if an earlier owner
	// had left it.
	if applied != nil && t.keyRange != nil && t.keyRange.Ballot != applied.ballot {
		applied = nil
	}
	if !ready {
		return applied
	}
	var err error
	if t.journaled {
		applied, err = t.commitJournal(applied)
	} else {
		applied, err = t.commitKey(applied)
	}
	var out replies
	t.reply(&out, s.Need(kv.LevelQuorum, s.Config.WriteQuorum, len(t.keyRange.Group)), err)
	out.flush()
	return applied
}

// commitKey commits a turn that has used one key, or has written nothing. It takes and returns applied as runTagTurn
// does.
func (t *turn) commitKey(applied *txn) (*txn, error) {
	if applied != nil && !t.op.Reads() {
		// Delete the previous turn's journal first. Otherwise the next owner would find that journal with a key that
		// has changed, consider the journal obsolete, and drop the replies in its receipts.
		if _, err := applied.do(kv.Op{Kind: kv.OpDelete, Key: applied.journal}); err != nil {
			return applied, withoutEffect(err)
		}
		applied = nil
	}
	return applied, t.server.serveOwn([]kv.Op{t.op}, func(int) *authority { return &t.by })[0].Err
}

// commitJournal commits a turn that has used several keys. It writes the journal, on the condition that the journal's
// record is still the one whose receipts the turn has read, and then writes the keys. It takes and returns applied as
// runTagTurn does.
func (t *turn) commitJournal(applied *txn) (*txn, error) {
	s := t.server
	tx := &txn{server: s, journal: t.queue.name, ballot: t.by.ballot, request: s.newRequest(), shrinks: t.shrinks()}
	parts := make([]kv.Op, len(t.cells))
	found := make([]kv.Answer, len(t.cells))
	for i, cell := range t.cells {
		parts[i] = cell.conditional()
		found[i].Result = cell.Result
	}
	if err := tx.resolve(parts, found); err != nil {
		return applied, err
	}
	put := tx.journalOp()
	t.journal.pin(&put)
	put.Deadline = t.deadline()
	t.by.brief = true
	if !mutant.Unjournaled.On() {
		_, err := tx.doAs(&t.by, put)
		if errors.Is(err, kv.ErrUnknown) {
			return nil, err
		}
		if err != nil {
			return applied, err
		}
	}
	// If the transaction is aborted, the journal's tombstone must get the previous receipts back. Otherwise a retry
	// would be answered as if its program had been applied (mutant.AbortKeepsReceipts).
	revoked := authority{ballot: tx.ballot, receipts: t.journal.receipts, setsReceipts: !mutant.AbortKeepsReceipts.On()}
	if err := tx.apply(&revoked); err != nil {
		return nil, err
	}
	return tx, nil
}

// readJournal reads the journal's record into t.journal, because the turn needs its receipts. The receipts are valid
// only once the journal's keys have been written, so readJournal first recovers a journal that an earlier owner or a
// failed turn has left.
func (t *turn) readJournal(applied *txn) (err error) {
	t.journal, err = t.read(t.queue.name)
	if err != nil || !t.journal.Found {
		return err
	}
	if applied != nil && applied.ballot == t.keyRange.Ballot {
		// The journal is that of the previous turn, whose keys have all been written.
		return nil
	}
	left := txn{server: t.server, journal: t.queue.name, ballot: t.keyRange.Ballot}
	if err := left.recoverJournal(); err != nil {
		return err
	}
	t.journal, err = t.read(t.queue.name)
	return err
}
