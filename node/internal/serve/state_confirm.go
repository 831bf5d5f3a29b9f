package serve

import (
	"slices"
	"sync"

	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/internal/owner"
	"github.com/chordkv/chord/node/kv"
)

// confirmRounds are the questions to the members of groups whether they accept this process as the owner still. One
// question to a group is under way at a time. It counts for all reads that had begun when it was sent; those that begin
// later wait for the next one.
type confirmRounds struct {
	mu   sync.Mutex
	open []*confirmRound
}

type confirmRound struct {
	*owner.Range // one of those that are asked about: its group is that of all
	asked        []confirmWaiter
	waiting      []confirmWaiter
}

// confirmWaiter is reads that wait for an answer.
type confirmWaiter struct {
	ranges []kv.OwnedRange
	done   func(accepted func(kv.OwnedRange) bool)
}

// join has an confirmWaiter wait for the next question to the group of a range. begin says that none is under way, and the
// caller has to ask.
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

// ranges returns what the question is about that is to be sent now.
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

// answered returns who has waited for the question that was answered, and whether the caller has to ask another one,
// for those who have come since.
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
