package serve

import (
	"cmp"
	"context"

	"github.com/chordkv/chord/internal/errlike"
	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// While a transaction or a turn of programs runs on a {tag}, all other operations on that tag wait here. On a key
// without a tag only writes wait, and only for programs, whose commit they could otherwise keep invalidating.

// latchOf returns the latch that a single operation must enter, or nil.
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

// enterTag starts a single operation, unless it has to wait.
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

// stay keeps the latch that an operation has entered, unless the tag has an unfinished journal.
func (s *Server) keepLatch(o *owned, latch *tagLatch, tagged bool) bool {
	if tagged && s.replica.Journaled(o.Key) && !mutant.JournalMissed.On() {
		latch.leave()
		return false
	}
	o.latch = latch
	return true
}

// awaitTag waits until an operation can begin. If the tag has an unfinished journal, awaitTag finishes it first.
func (s *Server) awaitTag(o *owned) error {
	latch, tagged := s.latchOf(o)
	if latch == nil {
		return nil
	}
	ctx, cancel := s.Runtime.WithTimeout(s.Context, s.Config.ReplicaTimeout)
	defer cancel()
	// Bound: the deadline of ctx; each journal is finished once.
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

// lockTag waits until the latch is shut, and no single operation is under way.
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

// acquire waits for its turn to enter or shut a latch.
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
