package ring

import (
	"fmt"
	"slices"
)

// State is one node's routing state: its predecessor, successor list and finger table. A State is not safe for
// concurrent use.
//
// The methods implement the operations in section IV of Zave's paper on the correctness of Chord ([Zave]). They receive
// another node's state as a [View]. A View may be stale by the time it arrives, so each operation is a compare-and-set.
// If the State has meanwhile changed in a way that conflicts with the View, the operation does nothing and returns
// false.
//
// [State.Check] verifies these invariants, where r is the length of a full successor list:
//
//   - The successor list is in clockwise order from the node, has at most r entries, and contains neither duplicates
//     nor the node itself.
//   - The predecessor is always set, and is the node itself only while the successor list is empty.
//   - The fingers are distinct, in clockwise order, and beyond the successor list. Each finger table entry covers
//     an interval of the ring. The entry may hold any node in that interval, because any of them advances a lookup.
//
// Deviation: when a node's first successor fails, [Zave] pads the successor list with an artificial entry, the last
// entry's identifier plus 1. This package instead leaves the list one entry shorter until the next stabilization round
// refills it. The two lists are equivalent, because no node lies between the last entry and the artificial entry. The
// model checker verifies both the padded list and the shorter list.
//
// Deviation: in a ring of fewer than r+1 nodes, a successor list of r entries would wrap around. The list therefore
// ends before it would reach or pass the node itself. This never happens in a ring that is large enough for the paper's
// proof; see [SufficientPrincipals].
type State struct {
	self    Ref
	pred    Ref
	succs   []Ref // copy-on-write, because Views share it
	fingers []Ref // distinct, clockwise from self, and beyond the last successor; copy-on-write
	r       int
	extra   int // the base of the finger intervals is 2^(1+extra); see SpaceFingers
}

// NewState returns the state of a node that forms a ring by itself (the create operation in [ToN] Fig. 6). The argument
// r is the length of a full successor list and must be at least 1.
func NewState(self Ref, r int) *State {
	if r < 1 {
		panic(fmt.Sprintf("ring: the successor list length must be at least 1, got %d", r))
	}
	return &State{self: self, pred: self, r: r}
}

// Ideal sets the predecessor, successor list and fingers to the values that they have in a converged ring of the given
// members. The slice must be sorted by identifier and must include this node. The proof in [Zave] assumes a converged
// initial ring of at least r+1 nodes, where r is the length of a full successor list. To create that ring, call Ideal
// on each of its nodes.
//
// The caller must not modify the slice afterward, because the successor list may point into it. Sharing one slice saves
// memory when a simulation has a million states.
func (s *State) Ideal(members []Ref) {
	i, ok := slices.BinarySearchFunc(members, s.self.ID, func(m Ref, id ID) int { return m.ID.Compare(id) })
	if !ok {
		panic("ring: Ideal: the member list does not include this node")
	}
	n := len(members)
	s.pred = members[(i+n-1)%n]
	r := min(s.r, n-1)
	if first := i + 1; first+r <= n {
		s.succs = members[first : first+r : first+r]
	} else {
		s.succs = slices.Concat(members[first:], members[:first+r-n])
	}
	s.fingers = s.idealFingers(members, func(at int) Ref { return members[at] })
}

// IdealFingers fills the finger table as it would be in a converged ring of the given members. For each entry, it
// passes up to n candidates (see [State.Candidates]) to the given function, which returns the candidate to use.
func (s *State) IdealFingers(members []Ref, n int, choose func(candidates []Ref) Ref) {
	s.fingers = s.idealFingers(members, func(at int) Ref {
		end := min(at+n, len(members))
		rest := members[at+1 : end]
		if wraps := n - (end - at); wraps > 0 {
			rest = slices.Concat(rest, members[:min(wraps, at)])
		}
		return choose(s.Candidates(View{Self: members[at], Succs: rest}, n))
	})
}

// idealFingers returns the fingers that one pass of fix_fingers finds in a converged ring of the given members. For
// each interval, choose receives the index of the member that owns the interval's start. It returns that member or a
// later one as the finger.
func (s *State) idealFingers(members []Ref, choose func(at int) Ref) []Ref {
	fingers := make([]Ref, 0, 24) // enough for a ring of ten million nodes
	cursor := s.Reach()
	for {
		target, ok := s.NextFinger(cursor)
		if !ok {
			break
		}
		j, _ := slices.BinarySearchFunc(members, target, func(m Ref, id ID) int { return m.ID.Compare(id) })
		f := choose(j % len(members))
		if !s.canFill(target, f) {
			break
		}
		fingers = append(fingers, f)
		cursor = f.ID
	}
	return slices.Clone(fingers) // drop the unused capacity
}

// Self returns the node that the state belongs to.
func (s *State) Self() Ref { return s.self }

// Predecessor returns the predecessor, or the node itself if it is alone.
func (s *State) Predecessor() Ref { return s.pred }

// Successor returns the first successor, or the node itself if the successor list is empty.
func (s *State) Successor() Ref {
	if len(s.succs) == 0 {
		return s.self
	}
	return s.succs[0]
}

// View returns a snapshot of the node's neighbors. The caller may keep the snapshot. The snapshot shares its successor
// list with the State, so the caller must not modify the list. The State never modifies the list in place.
func (s *State) View() View {
	return View{Self: s.self, Pred: s.pred, Succs: slices.Clip(s.succs)}
}

// Join inserts this node into the ring. The argument is the view of the node that will precede this node. Join makes
// that node the predecessor and copies its successor list, as in the Join operation of [Zave].
//
// Join returns false if this node does not lie between the intended predecessor and the predecessor's first successor.
// The caller must then look up the predecessor again.
//
// If this node has restarted with its old identifier, its old entry may still be first in the predecessor's successor
// list. Join then skips that entry and copies the rest.
func (s *State) Join(m View) bool {
	succs := m.Succs
	if len(succs) > 0 && succs[0].ID == s.self.ID {
		succs = succs[1:]
	}
	next := m.Self
	if len(succs) > 0 {
		next = succs[0]
	}
	// If m is not adjacent to this node, the copied list could skip principals, which doc.go defines (mutant
	// join-anywhere, with join-far).
	if !Between(m.Self.ID, s.self.ID, next.ID) && !mutantJoinAnywhere.on() {
		return false
	}
	if len(succs) == 0 {
		succs = []Ref{m.Self} // m was alone
	}
	s.pred = m.Self
	s.succs = s.ordered(succs[0], succs[1:])
	s.trimFingers()
	return true
}

// AdoptSuccessor makes a peer this node's successor, and copies the peer's successor list as the rest of this node's
// list. The argument is the peer's view, which the caller must have just fetched from the peer.
//
// The peer must be the current successor, or must lie between this node and the current successor. Otherwise
// AdoptSuccessor changes nothing and returns false. The two permitted cases are the operations StabilizeFromSuccessor
// and StabilizeFromPredecessor in [Zave].
//
// If this node was alone, AdoptSuccessor also sets the predecessor to the last node in the new list, which is the
// closest predecessor known. Without this step, this node would remain its own predecessor, and would claim the whole
// ring until another node notified it. The step is safe, because the proof in [Zave] does not depend on which node is
// the predecessor.
func (s *State) AdoptSuccessor(v View) bool {
	succ := s.Successor()
	// A stale response must not replace a closer successor that was adopted in the meantime (mutant adopt-any, with
	// rounds-overlap).
	sameOrCloser := v.Self.ID == succ.ID || Between(s.self.ID, v.Self.ID, succ.ID)
	if !sameOrCloser && !mutantAdoptAny.on() {
		return false
	}
	if v.Self.ID == s.self.ID {
		return false
	}
	// The successor's list provides the fallbacks for when the successor fails. Without it, one failure could disconnect
	// this node (mutant adopt-bare).
	if mutantAdoptBare.on() {
		v.Succs = nil
	}
	s.succs = s.ordered(v.Self, v.Succs)
	if s.pred.ID == s.self.ID {
		s.pred = s.succs[len(s.succs)-1]
	}
	s.trimFingers()
	return true
}

// Closer checks whether another node has joined between this node and its successor. The argument is the successor's
// view. Closer returns the successor's predecessor, and reports whether that node lies between this node and the
// successor. If so, the returned node may be the correct successor, but the caller must contact it before adopting it.
func (s *State) Closer(v View) (Ref, bool) {
	return v.Pred, Between(s.self.ID, v.Pred.ID, v.Self.ID)
}

// DropSuccessor removes the failed first successor [Zave, StabilizeFromSuccessor]. It returns false if the given node
// is no longer the first successor.
func (s *State) DropSuccessor(dead Ref) bool {
	if len(s.succs) == 0 {
		return false
	}
	// While the caller waited for the dead node, another task may have replaced the first entry with a live node
	// (mutant drop-any, with rounds-overlap).
	if s.succs[0] != dead && !mutantDropAny.on() {
		return false
	}
	s.succs = s.succs[1:]
	return true
}

// AdoptPredecessor makes p the predecessor if p is closer to this node than the current predecessor is, and reports
// whether it did so. The current predecessor need not be contacted first [Zave, Rectify].
func (s *State) AdoptPredecessor(p Ref) bool {
	// With a more distant predecessor, this node would claim the key range of a live node (mutant predecessor-any).
	if !Between(s.pred.ID, p.ID, s.self.ID) && !mutantPredecessorAny.on() {
		return false
	}
	s.pred = p
	return true
}

// ReplacePredecessor replaces an unresponsive predecessor with p [Zave, Rectify]. The first argument is the
// unresponsive node. If that node is no longer the predecessor, ReplacePredecessor returns false.
//
// A node may become its own predecessor only if its successor list is empty, because the node then claims the whole
// ring.
func (s *State) ReplacePredecessor(dead, p Ref) bool {
	// After a failure, only this operation extends the key range. Without it, no node would ever claim the dead node's
	// keys (mutant predecessor-kept).
	if s.pred != dead || p == dead || mutantPredecessorKept.on() {
		return false
	}
	if p.ID == s.self.ID && len(s.succs) > 0 {
		return false
	}
	// [ToN] clears a dead predecessor. This implementation keeps the dead predecessor until another node replaces it,
	// because the predecessor defines the key range. A node without a predecessor would claim the whole ring (mutant
	// predecessor-unset).
	if mutantPredecessorUnset.on() {
		p = s.self
	}
	s.pred = p
	return true
}

// ordered builds a successor list of at most r entries. The list starts with first, which must not be this node. It
// continues with the longest prefix of rest that runs clockwise without reaching this node. If the result equals the
// current list, ordered returns the current list and allocates nothing.
//
// Lists come from other nodes, so this is also where an unordered or malicious list is truncated. The result never has
// duplicates, which the ordering properties depend on [Zave, erratum to section VI-B].
func (s *State) ordered(first Ref, rest []Ref) []Ref {
	n, last := 0, first.ID
	for n < len(rest) && n+1 < s.r && Between(last, rest[n].ID, s.self.ID) {
		last = rest[n].ID
		n++
	}
	rest = rest[:n]
	if len(s.succs) == n+1 && s.succs[0] == first && slices.Equal(s.succs[1:], rest) {
		return s.succs
	}
	list := make([]Ref, 0, n+1)
	return append(append(list, first), rest...)
}
