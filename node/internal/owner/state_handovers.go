package owner

import (
	"slices"
	"sync"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/contract/arcset"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// handovers holds the tasks that a server runs for candidates; see handover.go.
type handovers struct {
	mu    sync.Mutex
	tasks []*handoverTask

	deciding []ring.Arc // of this server's elections that have begun to ask for promises
}

// handoverTask is a fill of a candidate, or an election of this server as the interim owner.
type handoverTask struct {
	candidate kv.Member
	arc       ring.Arc
	state     contract.HandoverState // guarded by handovers.mu
}

// poll returns the least advanced state of a candidate's tasks in a key range, and the parts that have no task. It
// reports a failed task only once, so that the next request starts a new attempt.
func (s *handovers) poll(candidate kv.Member, arc ring.Arc) (state contract.HandoverState, rest []ring.Arc) {
	s.mu.Lock()
	defer s.mu.Unlock()
	state, rest = contract.HandoverReady, []ring.Arc{arc}
	for _, t := range s.tasks {
		if t.concerns(candidate, arc) {
			state, rest = min(state, t.state), arcset.Without(rest, t.arc)
		}
	}
	s.tasks = slices.DeleteFunc(s.tasks, func(t *handoverTask) bool {
		return t.concerns(candidate, arc) && t.state == contract.HandoverDeclined
	})
	return state, rest
}

func (t *handoverTask) concerns(candidate kv.Member, arc ring.Arc) bool {
	return t.candidate == candidate && len(t.arc.Overlap(arc)) > 0
}

// candidates returns the servers that have a task in a key range.
func (s *handovers) candidates(arc ring.Arc) (members []kv.Member) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, t := range s.tasks {
		if len(t.arc.Overlap(arc)) > 0 {
			members = append(members, t.candidate)
		}
	}
	return members
}

// filling returns the parts of a key range whose candidates are still waiting.
func (s *handovers) filling(arc ring.Arc) (parts []ring.Arc) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, t := range s.tasks {
		if t.state == contract.HandoverFilling {
			parts = append(parts, t.arc.Overlap(arc)...)
		}
	}
	return parts
}

// add registers a task. It returns nil if a concurrent request has registered one for any of the keys.
func (s *handovers) add(candidate kv.Member, arc ring.Arc) *handoverTask {
	s.mu.Lock()
	defer s.mu.Unlock()
	if slices.ContainsFunc(s.tasks, func(t *handoverTask) bool { return t.concerns(candidate, arc) }) {
		return nil
	}
	t := &handoverTask{candidate, arc, contract.HandoverFilling}
	s.tasks = append(s.tasks, t)
	return t
}

func (s *handovers) set(t *handoverTask, state contract.HandoverState) {
	s.mu.Lock()
	defer s.mu.Unlock()
	t.state = state
}

func (s *handovers) remove(t *handoverTask) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.tasks = slices.DeleteFunc(s.tasks, func(other *handoverTask) bool { return other == t })
}

// beginDeciding registers the key ranges of an election, until the returned function is called.
func (s *handovers) beginDeciding(arcs []ring.Arc) (end func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.deciding = append(s.deciding, arcs...)
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		for _, arc := range arcs {
			i := slices.Index(s.deciding, arc)
			s.deciding = slices.Delete(s.deciding, i, i+1)
		}
	}
}

// decides reports whether a registered election covers any key of a key range.
func (s *handovers) decides(arc ring.Arc) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(s.deciding, func(other ring.Arc) bool { return len(other.Overlap(arc)) > 0 })
}
