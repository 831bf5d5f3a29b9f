package serve

import (
	"slices"
	"sync"

	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/internal/owner"
	"github.com/chordkv/chord/node/kv"
)

// confirmRounds tracks the rounds in which this server asks replicas to confirm that it is still the owner. Each
// replica set has at most one round in flight, and all reads that were waiting when the round began share its result.
//
// A read that arrives later must wait for the next round. The replicas may already have responded to the current round,
// and a new owner may have committed a write between those responses and the start of the read (mutant.ConfirmEarly).
type confirmRounds struct {
	mu   sync.Mutex
	open []*confirmRound
}

// confirmRound holds the reads that wait for one replica set. It is reused from round to round while reads keep
// arriving.
type confirmRound struct {
	*owner.Range                 // any of the key ranges in question; they all have the same replica set
	asked        []confirmWaiter // wait for the round in flight
	waiting      []confirmWaiter // wait for the next round
}

// confirmWaiter is a batch of reads that waits for a round. When the round ends, done is called with a function that
// reports whether a key range has been confirmed.
type confirmWaiter struct {
	ranges []kv.OwnedRange
	done   func(accepted func(kv.OwnedRange) bool)
}

// join adds a waiter to the next round for the replica set of a key range. If begin is true, no round is in flight, and
// the caller must run one.
func (s *confirmRounds) join(keyRange *owner.Range, a confirmWaiter) (q *confirmRound, begin bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, q := range s.open {
		if !kv.SameMembers(q.Group, keyRange.Group, slices.Contains) {
			continue
		}
		if mutant.ConfirmEarly.On() {
			q.asked = append(q.asked, a)
		} else {
			q.waiting = append(q.waiting, a)
		}
		return q, false
	}
	q = &confirmRound{Range: keyRange, asked: []confirmWaiter{a}}
	s.open = append(s.open, q)
	return q, true
}

// ranges returns the key ranges that the round must ask about.
func (s *confirmRounds) ranges(q *confirmRound) (ranges []kv.OwnedRange) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, a := range q.asked {
		for _, c := range a.ranges {
			if !slices.Contains(ranges, c) {
				ranges = append(ranges, c)
			}
		}
	}
	return ranges
}

// answered ends a round and returns its waiters. If again is true, more waiters have arrived in the meantime, and the
// caller must run another round.
func (s *confirmRounds) answered(q *confirmRound) (asked []confirmWaiter, again bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	asked = q.asked
	q.asked = q.waiting
	q.waiting = nil
	if len(q.asked) == 0 {
		s.open = slices.DeleteFunc(s.open, func(other *confirmRound) bool { return other == q })
	}
	return asked, len(q.asked) > 0
}
