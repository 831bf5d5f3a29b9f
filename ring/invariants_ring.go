package ring

import (
	"fmt"
	"slices"
	"sort"
)

// Property names a correctness condition of the ring. Each condition is evaluated on a snapshot that holds the [View]
// of every live node. The property names and the following terms come from sections V and VI of Pamela Zave's paper on
// the correctness of Chord ([Zave]).
//
// A member is a live node. A member's best successor is the first live entry in its successor list.
//
// An extended successor list (ESL) is a member followed by its successor list. An ESL skips a member if that member
// lies on the ring between two adjacent entries of the ESL. A principal is a member that no ESL skips.
type Property string

// OneLiveSuccessor and SufficientPrincipals together form the invariant that [Zave] proves: every operation of the
// protocol preserves both. The invariant implies all other properties except Ideal. Ideal holds only eventually, after
// nodes have stopped joining and failing.
const (
	// OneLiveSuccessor requires that every live node has at least one live node in its successor list.
	OneLiveSuccessor Property = "OneLiveSuccessor"
	// SufficientPrincipals requires that at least r+1 live nodes are principals, where r is the length of a full
	// successor list. A live node is a principal if no successor list skips over it. A ring with fewer than r+1 nodes
	// cannot satisfy this property.
	SufficientPrincipals Property = "SufficientPrincipals"
	// NoDuplicates requires that no node appears twice in a successor list, and that no member lists itself.
	NoDuplicates Property = "NoDuplicates"
	// OrderedSuccessorLists requires every live node's successor list to be in clockwise order, starting from the node
	// itself.
	OrderedSuccessorLists Property = "OrderedSuccessorLists"
	// AtLeastOneRing requires the successor links to form at least one cycle. Starting at some live node and repeatedly
	// moving to the first live successor must lead back to that node. The nodes on such a cycle are called ring
	// members.
	AtLeastOneRing Property = "AtLeastOneRing"
	// AtMostOneRing requires the successor links to form at most one cycle, so that the ring has not split. See
	// AtLeastOneRing.
	AtMostOneRing Property = "AtMostOneRing"
	// OrderedRing requires the cycle of successor links (see AtLeastOneRing) to be in identifier order. If node A is on
	// the cycle and node B is A's first live successor, no other node on the cycle may have an identifier between A and
	// B.
	OrderedRing Property = "OrderedRing"
	// PrincipalsInRing requires every principal to be on a cycle of successor links (see AtLeastOneRing). A live node
	// is a principal if no successor list skips over it.
	PrincipalsInRing Property = "PrincipalsInRing"
	// ConnectedAppendages requires every member to be connected to a cycle: starting at any member and repeatedly moving
	// to the first live successor must lead to a cycle.
	ConnectedAppendages Property = "ConnectedAppendages"
	// Ideal requires the ring to have converged: every member's predecessor and successor list must be correct. See
	// [CheckIdeal].
	Ideal Property = "Ideal"
	// DistinctMembers requires all live nodes to have distinct identifiers. The protocol's correctness proof ([Zave])
	// assumes this.
	DistinctMembers Property = "DistinctMembers"
)

// Broken is an error that describes a violated [Property]. Its Witness field is a counterexample.
type Broken struct {
	Property Property
	Witness  string
}

// Error returns the property's name and the counterexample.
func (b Broken) Error() string { return string(b.Property) + ": " + b.Witness }

// CheckRing checks a ring for violations of every [Property] except Ideal. Its input is a snapshot that holds the view
// of each live node (member). The argument r is the length of a full successor list. CheckRing returns the violated
// properties in the order in which their constants are declared. Each property is reported with at most one
// counterexample.
//
// The properties come from Zave's paper on the correctness of Chord ([Zave]). CheckRing extends the paper's definitions
// in three ways:
//
//   - A successor list may be shorter than r, and a member with an empty list counts as its own successor. This covers
//     rings of fewer than r+1 members, which the paper excludes. Such a ring never satisfies SufficientPrincipals, and
//     may violate PrincipalsInRing while it grows.
//   - An entry in a successor list counts as live only if both its identifier and its address match a member.
//   - An entry may match a member's identifier but not the member's address. Such an entry is treated as a failed node
//     that lies just after the member, so the list counts as skipping that member.
//
// CheckRing sorts the views by identifier if necessary. Apart from that, it takes O(N r) steps for N members, provided
// that the lists are ordered and few entries have failed.
func CheckRing(views []View, r int) []Broken {
	s := newSnapshot(views)
	if b := s.distinctMembers(); b != nil {
		return b // the other properties are undefined if identifiers are ambiguous
	}
	s.readLists()
	s.findRings()
	var broken []Broken
	broken = append(broken, s.oneLiveSuccessor()...)
	broken = append(broken, s.sufficientPrincipals(r)...)
	broken = append(broken, s.lists()...)
	broken = append(broken, s.rings()...)
	broken = append(broken, s.principalsInRing()...)
	return append(broken, s.connectedAppendages()...)
}

// CheckIdeal checks that the ring has converged. Every member must have the correct predecessor, and must list the next
// r members as its successors. In a ring of r or fewer members, every member must list all the others. CheckIdeal
// returns nil, or a [Broken] with a counterexample.
func CheckIdeal(views []View, r int) error {
	s := newSnapshot(views)
	if b := s.distinctMembers(); b != nil {
		return b[0]
	}
	n := len(s.ids)
	for p := range n {
		v := s.at(p)
		if want := s.at((p + n - 1) % n).Self; v.Pred != want {
			return Broken{Ideal, fmt.Sprintf("the predecessor of %s is %s, should be %s", v.Self, v.Pred, want)}
		}
		if got, want := len(v.Succs), min(r, n-1); got != want {
			return Broken{Ideal, fmt.Sprintf("%s has %d successors, should have %d", v.Self, got, want)}
		}
		for k, e := range v.Succs {
			if want := s.at((p + k + 1) % n).Self; e != want {
				return Broken{Ideal, fmt.Sprintf("successor %d of %s is %s, should be %s", k, v.Self, e, want)}
			}
		}
	}
	return nil
}

// snapshot holds the views of all members. A member is identified by its rank, which is its index in identifier order.
type snapshot struct {
	views []View
	order []int32 // index in views, by rank
	ids   []ID    // by rank

	skips []int32 // by rank: how often the member is skipped
	best  []int32 // by rank: the member's best successor, or none
	fate  []int32 // by rank: a member of the cycle that following best successors leads to, or none
	ring  []bool  // by rank: the member is a ring member
}

const (
	none      = -1 // no member
	undecided = -2 // in fate: findRings has not visited the member yet
	onPath    = -3 // in fate: the member is on the path that findRings is following
)

func newSnapshot(views []View) *snapshot {
	s := &snapshot{views: views, order: make([]int32, len(views)), ids: make([]ID, len(views))}
	for i := range s.order {
		s.order[i] = int32(i)
	}
	byID := func(i, j int32) int { return views[i].Self.ID.Compare(views[j].Self.ID) }
	if !slices.IsSortedFunc(s.order, byID) {
		slices.SortFunc(s.order, byID)
	}
	for p, i := range s.order {
		s.ids[p] = views[i].Self.ID
	}
	return s
}

func (s *snapshot) at(p int) *View { return &s.views[s.order[p]] }

func (s *snapshot) name(p int32) Ref { return s.at(int(p)).Self }

// lowerBound returns the number of members whose identifiers are smaller than id. It tries hint, hint+1 and 0 before it
// does a binary search. One of them is usually right, because the entries of a successor list are adjacent on the ring.
func (s *snapshot) lowerBound(id ID, hint int) int {
	n := len(s.ids)
	for _, h := range [3]int{hint, hint + 1, 0} {
		if h <= n && (h == 0 || s.ids[h-1].Less(id)) && (h == n || !s.ids[h].Less(id)) {
			return h
		}
	}
	return sort.Search(n, func(i int) bool { return !s.ids[i].Less(id) })
}

func (s *snapshot) distinctMembers() []Broken {
	for p := 1; p < len(s.ids); p++ {
		if s.ids[p] == s.ids[p-1] {
			return []Broken{{DistinctMembers, fmt.Sprintf("%s and %s", s.at(p-1).Self, s.at(p).Self)}}
		}
	}
	return nil
}

// readLists finds each member's best successor, and counts how often each member is skipped.
//
// Two adjacent entries of an extended successor list skip a range of ranks. readLists adds 1 to diff at the start of
// that range, and subtracts 1 just after its end. The prefix sums of diff are then the counts.
func (s *snapshot) readLists() {
	n := len(s.ids)
	diff := make([]int32, n+1)
	s.best = make([]int32, n)
	for p := range n {
		v := s.at(p)
		s.best[p] = none
		if len(v.Succs) == 0 {
			s.best[p] = int32(p)
		}
		last, after := v.Self.ID, p+1 // after is the rank of the first member that follows last
		for i := range v.Succs {
			e := &v.Succs[i]
			at := s.lowerBound(e.ID, after)
			if last.Less(e.ID) {
				diff[after]++
				diff[at]--
			} else { // the range wraps around 0
				diff[after]++
				diff[n]--
				diff[0]++
				diff[at]--
			}
			last, after = e.ID, at
			if at == n || s.ids[at] != e.ID {
				continue
			}
			after++
			switch {
			case s.at(at).Self.Addr != e.Addr:
				diff[at]++
				diff[at+1]--
			case s.best[p] == none:
				s.best[p] = int32(at)
			}
		}
	}
	s.skips = diff[:n]
	for p := 1; p < n; p++ {
		s.skips[p] += s.skips[p-1]
	}
}

// findRings finds the cycles of best successors. It follows the best successors from each member until it reaches one
// of three things: a member whose fate is known, a member without a best successor, or its own path, which closes a
// cycle.
func (s *snapshot) findRings() {
	n := len(s.ids)
	s.fate, s.ring = make([]int32, n), make([]bool, n)
	for p := range s.fate {
		s.fate[p] = undecided
	}
	for start := range s.fate {
		p := int32(start)
		for p != none && s.fate[p] == undecided {
			s.fate[p] = onPath
			p = s.best[p]
		}
		fate := int32(none)
		switch {
		case p == none:
		case s.fate[p] != onPath:
			fate = s.fate[p]
		default:
			fate = p
			for q := p; !s.ring[q]; q = s.best[q] {
				s.ring[q] = true
			}
		}
		for q := int32(start); q != none && s.fate[q] == onPath; q = s.best[q] {
			s.fate[q] = fate
		}
	}
}

func (s *snapshot) oneLiveSuccessor() []Broken {
	for p, b := range s.best {
		if b == none {
			return []Broken{{OneLiveSuccessor, fmt.Sprintf("all of %s's successors %v are dead", s.at(p).Self, s.at(p).Succs)}}
		}
	}
	return nil
}

func (s *snapshot) sufficientPrincipals(r int) []Broken {
	principals, skipped := 0, none
	for p, k := range s.skips {
		if k == 0 {
			principals++
		} else if skipped == none {
			skipped = p
		}
	}
	switch {
	case principals > r:
		return nil
	case skipped == none:
		return []Broken{{SufficientPrincipals, fmt.Sprintf("only %d members are principals (no successor list skips them), but %d are required; the ring has too few members", principals, r+1)}}
	}
	return []Broken{{SufficientPrincipals, fmt.Sprintf("only %d members are principals (no successor list skips them), but %d are required; %s is skipped", principals, r+1, s.at(skipped).Self)}}
}

// lists checks NoDuplicates and OrderedSuccessorLists. If the distances from the member to its entries strictly
// increase, the list satisfies both. Only the other lists need a closer look.
func (s *snapshot) lists() []Broken {
	var duplicates, disorder []Broken
	for p := range s.ids {
		v := s.at(p)
		if clockwise(v.Self.ID, v.Succs) {
			continue
		}
		if duplicates == nil && hasDuplicates(v) {
			duplicates = []Broken{{NoDuplicates, fmt.Sprintf("%s has the successor list %v", v.Self, v.Succs)}}
		}
		// Such a list is still ordered in one case: its last entry is the member itself, and all earlier entries are in
		// clockwise order.
		k := len(v.Succs)
		wraps := k >= 2 && v.Succs[k-1].ID == v.Self.ID && clockwise(v.Self.ID, v.Succs[:k-1])
		if disorder == nil && k >= 2 && !wraps {
			disorder = []Broken{{OrderedSuccessorLists, fmt.Sprintf("%s has the successor list %v", v.Self, v.Succs)}}
		}
		if duplicates != nil && disorder != nil {
			break
		}
	}
	return append(duplicates, disorder...)
}

// clockwise reports whether the entries are in clockwise order from self, without reaching or passing self.
func clockwise(self ID, list []Ref) bool {
	last := self
	for i := range list {
		if !Between(last, list[i].ID, self) {
			return false
		}
		last = list[i].ID
	}
	return true
}

func hasDuplicates(v *View) bool {
	for i := range v.Succs {
		id := v.Succs[i].ID
		if id == v.Self.ID || slices.ContainsFunc(v.Succs[:i], func(e Ref) bool { return e.ID == id }) {
			return true
		}
	}
	return false
}

func (s *snapshot) rings() []Broken {
	var broken []Broken
	first := int32(slices.Index(s.ring, true))
	if first == none {
		return []Broken{{AtLeastOneRing, fmt.Sprintf("the successor pointers of the %d members form no cycle", len(s.ids))}}
	}
	for p, in := range s.ring {
		if in && s.fate[p] != s.fate[first] {
			broken = append(broken, Broken{AtMostOneRing, fmt.Sprintf("%s and %s are on different rings", s.name(first), s.at(p).Self)})
			break
		}
	}
	// The ring is ordered if each ring member's best successor is the next ring member clockwise. The loop goes through
	// the ranks in descending order, so that next is always the ring member that follows p.
	next := first // the first ring member follows the last one
	for p := int32(len(s.ring)) - 1; p >= 0; p-- {
		if !s.ring[p] {
			continue
		}
		if s.best[p] != next {
			return append(broken, Broken{OrderedRing, fmt.Sprintf("%s lies between %s and its best successor %s",
				s.name(next), s.name(p), s.name(s.best[p]))})
		}
		next = p
	}
	return broken
}

func (s *snapshot) principalsInRing() []Broken {
	for p, k := range s.skips {
		if k == 0 && !s.ring[p] {
			return []Broken{{PrincipalsInRing, fmt.Sprintf("no successor list skips %s, but it is not on a ring", s.at(p).Self)}}
		}
	}
	return nil
}

func (s *snapshot) connectedAppendages() []Broken {
	for p, f := range s.fate {
		if f == none {
			return []Broken{{ConnectedAppendages, fmt.Sprintf("following the successors of %s does not lead to a ring", s.at(p).Self)}}
		}
	}
	return nil
}
