package owner

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/chordkv/chord/node/internal/env"
	"github.com/chordkv/chord/node/internal/replica"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// Range is an arc that a node of this process owns: most members of its group have promised that. It is immutable.
type Range struct {
	Node        *Node
	Arc         ring.Arc
	Ballot      kv.Ballot
	Group       []kv.Member // the members that keep the records, this process first
	Refs        []ring.Ref
	Writes      *env.Latch // plain writes under way
	Since       uint64     // Version.Time when this process became the owner; 0: it has been since the ring began
	purgeLimit  uint64     // Version.Time below which tombstones may be purged under this ballot; see mayPurge
	lacksQuorum bool       // most members are absent: the node serves only operations of level one
}

// alike reports whether two ranges become one if they lie side by side.
func (e *Range) alike(other *Range) bool {
	return e.Node == other.Node && e.Ballot == other.Ballot && e.lacksQuorum == other.lacksQuorum && slices.Equal(e.Group, other.Group)
}

// Gave reports whether this process itself has given a version as the owner of the range: then no write of another
// owner has come between that version and any later one.
func (e *Range) Gave(v kv.Version) bool {
	return v.Time > e.Since && v.Origin == e.Node.owner.replica.Clock.Origin
}

// Ranges are the ranges that the nodes of a process own, by where their arcs end. They do not overlap.
type Ranges struct {
	list    atomic.Pointer[[]*Range]
	mu      sync.Mutex
	waiting []func() // to be called at the next change
}

func (s *Ranges) All() []*Range {
	if list := s.list.Load(); list != nil {
		return *list
	}
	return nil
}

// At returns the range that a place is in, nil if it is in none.
func (s *Ranges) At(id ring.ID) *Range {
	list := s.All()
	if len(list) == 0 {
		return nil
	}
	i, _ := slices.BinarySearchFunc(list, id, func(e *Range, id ring.ID) int { return e.Arc.Through.Compare(id) })
	if e := list[i%len(list)]; e.Arc.Contains(id) {
		return e
	}
	return nil
}

// take adds ranges that a node owns from now on, in place of what was owned there before. It leaves out arcs in which
// this process has promised a newer ballot meanwhile.
func (s *Ranges) take(by *replica.Promises, added ...*Range) {
	defer s.wakeWaiters()
	s.mu.Lock()
	defer s.mu.Unlock()
	list := s.All()
	for _, e := range added {
		for _, part := range e.withoutSuperseded(*by.Table.Load()) {
			list = append(without(list, part.Arc), part)
		}
	}
	s.set(list)
}

// withoutSuperseded returns the parts of a range in which no newer ballot was promised.
func (e *Range) withoutSuperseded(promised []kv.Promise) []*Range {
	left := []*Range{e}
	for _, d := range promised {
		if d.Promised.Newer(e.Ballot) {
			left = without(left, d.Arc)
		}
	}
	return left
}

// drop removes an arc, which this process does not own any more, from all ranges with the ballot upTo or an older
// one.
func (s *Ranges) drop(arc ring.Arc, upTo kv.Ballot) {
	defer s.wakeWaiters()
	s.mu.Lock()
	defer s.mu.Unlock()
	var kept, concerned []*Range
	for _, e := range s.All() {
		if e.Ballot.Newer(upTo) {
			kept = append(kept, e)
		} else {
			concerned = append(concerned, e)
		}
	}
	s.set(append(kept, without(concerned, arc)...))
}

// dropSuperseded removes the arcs in which this process has promised newer ballots, to other proposers or to itself. It
// returns the nodes that have lost something.
func (s *Ranges) dropSuperseded(table []kv.Promise) (lost []*Node) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var kept []*Range
	for _, e := range s.All() {
		left := e.withoutSuperseded(table)
		if len(left) != 1 || left[0] != e {
			lost = append(lost, e.Node)
		}
		kept = append(kept, left...)
	}
	if len(lost) > 0 {
		s.set(kept)
	}
	return lost
}

// Await calls wake at the next change of the ranges, or of an election for one.
func (s *Ranges) Await(wake func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.waiting = append(s.waiting, wake)
}

// wakeWaiters wakes the tasks that wait for a change.
func (s *Ranges) wakeWaiters() {
	s.mu.Lock()
	waiting := s.waiting
	s.waiting = nil
	s.mu.Unlock()
	replica.WakeAll(waiting)
}

// set replaces the list, and joins ranges that are alike; the caller holds mu.
func (s *Ranges) set(list []*Range) {
	list = slices.Clone(list)
	slices.SortFunc(list, func(a, b *Range) int { return a.Arc.Through.Compare(b.Arc.Through) })
	kept := make([]*Range, 0, len(list))
	for _, e := range list {
		last := len(kept) - 1
		adjacent := last >= 0 && kept[last].Arc.Through == e.Arc.After
		if adjacent && kept[last].alike(e) && !e.Arc.IsFull() {
			kept[last] = e.mergedWith(kept[last])
			continue
		}
		kept = append(kept, e)
	}
	if last := len(kept) - 1; last > 0 && kept[last].Arc.Through == kept[0].Arc.After && kept[last].alike(kept[0]) {
		kept = append([]*Range{kept[0].mergedWith(kept[last])}, kept[1:last]...) // round the end of the circle
	}
	s.list.Store(&kept)
}

// mergedWith returns a range and the one before it as one. Its Since is that of the part that was owned last.
func (e *Range) mergedWith(before *Range) *Range {
	one := *e
	one.Arc.After = before.Arc.After
	one.Since = max(before.Since, one.Since)
	return &one
}

// without returns the parts of ranges that do not lie in an arc.
func without(list []*Range, arc ring.Arc) (left []*Range) {
	for _, e := range list {
		if len(e.Arc.Overlap(arc)) == 0 {
			left = append(left, e)
			continue
		}
		for _, rest := range remainder(e.Arc, arc) {
			one := *e
			one.Arc = rest
			left = append(left, &one)
		}
	}
	return left
}

// remainder returns the parts of an arc that do not lie in another one.
func remainder(of, arc ring.Arc) []ring.Arc {
	if arc.IsFull() {
		return nil
	}
	return of.Overlap(ring.Arc{After: arc.Through, Through: arc.After})
}

// outside returns the parts of some arcs that do not lie in another one.
func outside(parts []ring.Arc, arc ring.Arc) (left []ring.Arc) {
	for _, part := range parts {
		left = append(left, remainder(part, arc)...)
	}
	return left
}

// Unowned returns the parts of an arc that a node does not own, or owns with most members absent.
func (s *Ranges) Unowned(n *Node, arc ring.Arc) []ring.Arc {
	parts := []ring.Arc{arc}
	for _, e := range s.All() {
		if e.Node == n && !e.lacksQuorum {
			parts = outside(parts, e.Arc)
		}
	}
	return parts
}

// within reports whether all that a node owns lies in an arc.
func (s *Ranges) within(n *Node, arc ring.Arc) bool {
	return !slices.ContainsFunc(s.All(), func(e *Range) bool { return e.Node == n && len(remainder(e.Arc, arc)) > 0 })
}

// of returns the ranges that a node owns in an arc, cut to it, but for those with most members absent.
func (s *Ranges) of(n *Node, arc ring.Arc) (owned []*Range) {
	for _, e := range s.All() {
		for _, part := range e.Arc.Overlap(arc) {
			if e.Node == n && !e.lacksQuorum {
				one := *e
				one.Arc = part
				owned = append(owned, &one)
			}
		}
	}
	return owned
}
