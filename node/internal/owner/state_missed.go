package owner

import (
	"slices"
	"sync"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// missedWrites counts the records that each replica has missed since it was last synchronized. A replica that was down
// keeps its Promise.Filled, so only these counts show how much an election would have to compare. They decide when
// elections run, and safety does not depend on them.
type missedWrites struct {
	mu   sync.Mutex
	list []missed
}

// missed is an upper bound on the records that one replica has missed in a key range, under one ballot.
type missed struct {
	member  kv.Member
	ballot  kv.Ballot
	arc     ring.Arc
	records int
}

func (e *missed) concerns(rng *Range, m kv.Member) bool {
	return e.member.Is(m) && e.ballot == rng.Ballot && len(e.arc.Overlap(rng.Arc)) > 0
}

// add counts records of a range that replica m has not stored.
func (s *missedWrites) add(rng *Range, m kv.Member, records int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range s.list {
		if e := &s.list[i]; e.arc == rng.Arc && e.ballot == rng.Ballot && e.member.Is(m) {
			e.records += records
			return
		}
	}
	owned := rng.Node.owner.Ranges.All()
	s.list = slices.DeleteFunc(s.list, func(e missed) bool {
		return !slices.ContainsFunc(owned, func(rng *Range) bool { return e.concerns(rng, e.member) })
	})
	s.list = append(s.list, missed{m, rng.Ballot, rng.Arc, records})
}

// count returns the highest count of replica m in any part of a range.
func (s *missedWrites) count(rng *Range, m kv.Member) (records int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range s.list {
		if e := &s.list[i]; e.concerns(rng, m) {
			records = max(records, e.records)
		}
	}
	return records
}

// subtract lowers the counts of replica m within a range, after a comparison has covered that many records.
func (s *missedWrites) subtract(rng *Range, m kv.Member, records int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var list []missed
	for _, e := range s.list {
		if !e.concerns(rng, m) {
			list = append(list, e)
			continue
		}
		for _, arc := range remainder(e.arc, rng.Arc) {
			list = append(list, missed{m, e.ballot, arc, e.records})
		}
		for _, arc := range e.arc.Overlap(rng.Arc) {
			if e.records > records {
				list = append(list, missed{m, e.ballot, arc, e.records - records})
			}
		}
	}
	s.list = list
}
