package serve

import (
	"github.com/chordkv/chord/internal/errlike"
	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// While a transaction runs on a {tag} (see txn.go), all other operations on that tag wait here. Keys without a tag
// never wait.

// enterTag starts a single operation, unless a transaction is in progress on its key's tag.
func (s *Server) enterTag(o *owned) bool {
	if o.latch != nil || o.by != nil || s.Placement() != ring.BySlot || len(ring.Tag(o.Key)) == len(o.Key) {
		return true
	}
	latch := s.tags.at(o.place)
	if mutant.TagOpen.On() {
		return true
	}
	if !latch.enter() {
		return false
	}
	if s.replica.Journaled(o.Key) && !mutant.JournalMissed.On() {
		latch.leave()
		return false
	}
	o.latch = latch
	return true
}

// awaitTag waits until an operation can begin. If a journal is in its way, awaitTag sees to that first.
func (s *Server) awaitTag(o *owned) error {
	ctx, cancel := s.Runtime.WithTimeout(s.Context, s.Config.ReplicaTimeout)
	defer cancel()
	latch := s.tags.at(o.place)
	// Bound: the deadline of ctx; each journal is finished once.
	for !s.enterTag(o) {
		if s.replica.Journaled(o.Key) && latch.shut() {
			err := s.Runtime.Await(ctx, latch.whenQuiet)
			if err == nil {
				var c *txn
				if c, err = s.txnOf(o); err == nil {
					err = c.finish()
				}
			}
			if latch.open(); err != nil {
				return errlike.New(kv.ErrConsistency, "a transaction on keys with the same hash tag is in progress: %w", err)
			}
		} else if err := s.Runtime.Await(ctx, latch.whenOpen); err != nil {
			return errlike.New(kv.ErrConsistency, "a transaction on keys with the same hash tag is in progress: %w", err)
		}
	}
	return nil
}

// shutTag waits until the tag is shut, and no single operation on its keys is under way.
func (s *Server) shutTag(latch *tagLatch) error {
	ctx, cancel := s.Runtime.WithTimeout(s.Context, s.Config.ReplicaTimeout)
	defer cancel()
	busy := func(err error) error {
		return errlike.New(kv.ErrConsistency, "other operations on keys with this hash tag are still in flight: %w", err)
	}
	for !latch.shut() {
		if err := s.Runtime.Await(ctx, latch.whenOpen); err != nil {
			return busy(err)
		}
	}
	if err := s.Runtime.Await(ctx, latch.whenQuiet); err != nil {
		latch.open()
		return busy(err)
	}
	return nil
}
