package serve

import (
	"cmp"
	"context"

	"github.com/chordkv/chord/internal/errlike"
	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// While a transaction or a turn runs on a hash tag, all other operations on that tag wait for its latch. Otherwise they
// could see some of the transaction's writes but not others, or change a key that it has already checked
// (mutant.TagOpen).
//
// A key without a tag has a latch only while programs are queued for it, and only writes wait for that latch. This is
// not needed for safety, because the turn commits with a compare-and-set. It keeps a stream of writes from making that
// commit fail again and again.

// latchOf returns the latch that a single operation must enter, or nil if it needs none or has already entered it.
func (s *Server) latchOf(o *owned) (latch *tagLatch, tagged bool) {
	switch {
	case o.latch != nil || o.by != nil:
		return nil, false
	case s.Placement() == ring.BySlot && len(ring.Tag(o.Key)) < len(o.Key):
		if mutant.TagOpen.On() {
			return nil, false
		}
		return s.tags.at(o.place), true
	case o.Reads():
		return nil, false
	}
	return s.queues.latchOf(o.place, o.Key), false
}

// enterTag enters the operation's latch, if it has one. It reports false if the operation must call awaitTag instead.
func (s *Server) enterTag(o *owned) bool {
	latch, tagged := s.latchOf(o)
	if latch == nil {
		return true
	}
	entered := latch.enter()
	if !entered {
		return false
	}
	return s.keepLatch(o, latch, tagged)
}

// keepLatch lets an operation keep the latch that it has just entered. If the tag has an unfinished journal, keepLatch
// leaves the latch instead and reports false, because the journal must be recovered first.
func (s *Server) keepLatch(o *owned, latch *tagLatch, tagged bool) bool {
	if tagged && s.replica.Journaled(o.Key) && !mutant.JournalMissed.On() {
		latch.leave()
		return false
	}
	o.latch = latch
	return true
}

// awaitTag waits until an operation has entered its latch. If the tag has an unfinished journal, awaitTag recovers it
// first.
func (s *Server) awaitTag(o *owned) error {
	latch, tagged := s.latchOf(o)
	if latch == nil {
		return nil
	}
	ctx, cancel := s.Runtime.WithTimeout(s.Context, s.Config.ReplicaTimeout)
	defer cancel()
	// Bound: ctx has a deadline. Each further iteration follows the recovery of a journal.
	for {
		err := s.acquire(ctx, latch, false)
		if err == nil {
			kept := s.keepLatch(o, latch, tagged)
			if kept {
				return nil
			}
			err = cmp.Or(s.finishJournal(ctx, o, latch), ctx.Err())
		}
		if err != nil {
			return errlike.New(kv.ErrConsistency, "a transaction on keys with the same hash tag is in progress: %w", withoutEffect(err))
		}
	}
}

// finishJournal locks the tag of an operation's key, and recovers the tag's journal.
func (s *Server) finishJournal(ctx context.Context, o *owned, latch *tagLatch) error {
	if err := s.acquire(ctx, latch, true); err != nil {
		return err
	}
	defer latch.unlock()
	tx, err := s.txnOf(o)
	if err != nil {
		return err
	}
	return tx.recoverJournal()
}

// lockTag locks a latch exclusively. It waits for up to ReplicaTimeout for the operations that hold the latch.
func (s *Server) lockTag(latch *tagLatch) error {
	locked := latch.tryLock()
	if locked {
		return nil
	}
	ctx, cancel := s.Runtime.WithTimeout(s.Context, s.Config.ReplicaTimeout)
	defer cancel()
	if err := s.acquire(ctx, latch, true); err != nil {
		return errlike.New(kv.ErrConsistency, "other operations on keys with this hash tag are still in flight: %w", err)
	}
	return nil
}

// acquire waits in the queue of a latch until the caller has entered it or, if exclusive is true, locked it. It
// succeeds if the latch is granted at the same moment as ctx ends, so the caller holds the latch exactly if the error
// is nil.
func (s *Server) acquire(ctx context.Context, latch *tagLatch, exclusive bool) error {
	var t *ticket
	err := s.Runtime.Await(ctx, func(wake func()) {
		t = &ticket{exclusive: exclusive, wake: wake}
		latch.request(t)
	})
	if err == nil || t == nil {
		return err
	}
	withdrawn := latch.withdraw(t)
	if withdrawn {
		return err
	}
	return nil
}
