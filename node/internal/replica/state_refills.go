package replica

import (
	"sync"
	"sync/atomic"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/contract/arcset"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// refills lists the damaged key ranges that are prepared for a copy; see Replica.BeginRefills.
type refills struct {
	ended atomic.Uint64 // incremented before the damage of a range ends

	mu       sync.Mutex
	prepared []refill
}

type refill struct {
	arc      ring.Arc
	mark     contract.RefillMark
	promised kv.Ballot // when the range was prepared; every copy under a newer ballot has begun later
}

func (s *refills) add(r refill) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.prepared = append(s.prepared, r)
}

// unprepared returns the parts of some key ranges that are not in the list.
func (s *refills) unprepared(arcs []ring.Arc) []ring.Arc {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range s.prepared {
		arcs = arcset.Without(arcs, r.arc)
	}
	return arcs
}

// take removes and returns the parts of a key range that were prepared before a ballot was promised.
func (s *refills) take(arc ring.Arc, by kv.Ballot) (taken []refill) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var kept []refill
	for _, r := range s.prepared {
		if !by.Newer(r.promised) {
			kept = append(kept, r)
			continue
		}
		inside, outside := arcset.Split([]ring.Arc{arc}, r.arc)
		for _, part := range inside {
			taken = append(taken, refill{part, r.mark, r.promised})
		}
		for _, part := range outside {
			kept = append(kept, refill{part, r.mark, r.promised})
		}
	}
	s.prepared = kept
	return taken
}
