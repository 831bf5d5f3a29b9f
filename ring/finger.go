package ring

import (
	"fmt"
	"math/bits"
	"slices"
)

// Deviation: the finger table of [ToN] section IV-D has 160 entries, one for the successor of self + 2^k for each k. In
// a ring of N nodes, only about log2 N of those entries differ, and the nearest ones are already in the successor list.
// A State therefore stores only the distinct fingers beyond its successor list, in clockwise order.
//
// A pass of fix_fingers looks up only those fingers. The pass starts at Reach, looks up NextFinger, stores the result
// with SetFinger, and continues from the stored node. It ends when NextFinger or SetFinger returns false.
//
// A finger need not be the first node of its interval [self + 2^k, self + 2^(k+1)), because any node in the interval
// halves the remaining distance [Gummadi et al., SIGCOMM 2003]. The caller may therefore choose the node with the
// lowest latency among the Candidates [ToN, section V-F]. The intervals can also be narrower. With a base b greater
// than 2, there are b-1 fingers for each digit of the distance, and lookups take fewer hops [Li et al., INFOCOM 2005].

// Fingers returns the finger table: the nodes that lookups use as shortcuts across the ring. The fingers are distinct,
// lie beyond the successor list, and are in clockwise order. The caller must not modify the slice. The State never
// modifies the slice either, so the caller may keep it.
func (s *State) Fingers() []Ref { return slices.Clip(s.fingers) }

// Reach returns the identifier of the last entry in this node's successor list. If the list is empty, it returns this
// node's own identifier. The finger table only needs to cover the part of the ring beyond the returned identifier.
func (s *State) Reach() ID {
	if len(s.succs) == 0 {
		return s.self.ID
	}
	return s.succs[len(s.succs)-1].ID
}

// SpaceFingers sets the base of the finger table, which determines how closely the fingers are spaced. The base must be
// a power of two from 2 (the default) to MaxFingerBase.
//
// The table holds one finger for each section of the ring, called a finger interval. An interval covers the clockwise
// distances from d*base^k to (d+1)*base^k, measured from this node. There is one interval for every pair of an exponent
// k (0, 1, 2 and so on) and a digit d (1 to base-1). Existing fingers that do not fit the new intervals remain until
// the finger table is next refreshed.
func (s *State) SpaceFingers(base int) {
	if base < 2 || base > MaxFingerBase || base&(base-1) != 0 {
		panic(fmt.Sprintf("ring: invalid finger base %d", base))
	}
	s.extra = bits.TrailingZeros(uint(base)) - 1
}

// MaxFingerBase is the largest base that [State.SpaceFingers] accepts.
const MaxFingerBase = 256

// NextFinger returns the identifier to look up next during a refresh of the finger table. The table has one entry for
// each section of the ring, called a finger interval (see [State.SpaceFingers]). The result is the start of the first
// interval that lies entirely after pos. NextFinger returns false if there is no such interval between pos and this
// node, going clockwise.
func (s *State) NextFinger(pos ID) (ID, bool) {
	distance, digit := Distance(s.self.ID, pos), 1+s.extra
	low := max(0, distance.bitLen()-1) / digit * digit // the number of bits below the leading digit
	next := distance.floor(low).Add(PowerOfTwo(low))
	return s.self.ID.Add(next), !next.IsZero()
}

// Candidates returns up to n nodes that could fill one entry of the finger table. Each entry covers an interval of the
// ring. Pass the view of the node that owns the start of that interval. The result is that node, followed by those of
// its successors that also lie in the interval.
func (s *State) Candidates(first View, n int) []Ref {
	end, more := s.NextFinger(first.Self.ID)
	if !more {
		end = s.self.ID
	}
	nodes := append(make([]Ref, 0, n), first.Self)
	for _, r := range first.Succs {
		if len(nodes) == n || !Between(nodes[len(nodes)-1].ID, r.ID, end) {
			break
		}
		nodes = append(nodes, r)
	}
	return nodes
}

// SetFinger performs one step of a refresh of the finger table (fix_fingers in the Chord paper), and reports whether
// the refresh should continue. A refresh moves clockwise around the ring, and pos is the identifier that it has
// reached. SetFinger stores the node f as the first finger after pos, and drops all fingers between pos and f.
//
// To obtain f, look up the owner of the identifier NextFinger(pos). Pass either that owner or another node that
// [State.Candidates] returned for the same interval. If an old finger follows f in the same interval, the next step
// drops the old finger.
//
// If no node lies between NextFinger(pos) and this node, the refresh is complete. SetFinger then drops all fingers
// after pos and returns false.
//
// The successor list may have grown to include f since f was looked up. In that case, SetFinger does not store f, and
// the refresh continues.
func (s *State) SetFinger(pos ID, f Ref) bool {
	target, ok := s.NextFinger(pos)
	if !ok || !s.canFill(target, f) {
		s.dropFingers(pos, s.self.ID)
		return false
	}
	if at, n := s.between(pos, f.ID.Next()); n != 1 || s.fingers[at] != f {
		s.dropFingers(pos, f.ID.Next())
		if len(s.succs) > 0 && (Arc{After: s.self.ID, Through: s.Reach()}).Contains(f.ID) {
			return true
		}
		at, _ = s.between(pos, s.self.ID)
		s.fingers = slices.Concat(s.fingers[:at], []Ref{f}, s.fingers[at:])
	}
	s.dropBeyond(f.ID)
	return true
}

// canFill reports whether f can be the finger for the interval that begins at target. It can if f lies at or after
// target, and before this node.
func (s *State) canFill(target ID, f Ref) bool {
	return (f.ID == target || Between(target, f.ID, s.self.ID)) && f.ID != s.self.ID
}

// between returns the index of the first finger that lies strictly between the two identifiers, and the number of such
// fingers. If there are none, the index is len(s.fingers).
func (s *State) between(after, before ID) (at, n int) {
	for at < len(s.fingers) && !Between(after, s.fingers[at].ID, before) {
		at++
	}
	for at+n < len(s.fingers) && Between(after, s.fingers[at+n].ID, before) {
		n++
	}
	return at, n
}

// dropBeyond drops all fingers after the given identifier, if no further finger interval begins after that identifier.
// No pass of fix_fingers would ever refresh those fingers.
func (s *State) dropBeyond(last ID) {
	if _, more := s.NextFinger(last); !more {
		s.dropFingers(last, s.self.ID)
	}
}

// dropFingers removes the fingers that lie strictly between the two identifiers.
func (s *State) dropFingers(after, before ID) {
	if at, n := s.between(after, before); n > 0 {
		s.fingers = slices.Concat(s.fingers[:at], s.fingers[at+n:])
	}
}

// DropFinger removes a failed node from the finger table.
func (s *State) DropFinger(dead Ref) {
	if at := slices.Index(s.fingers, dead); at >= 0 {
		s.fingers = slices.Concat(s.fingers[:at], s.fingers[at+1:])
	}
}

// trimFingers drops the fingers that the successor list has made redundant.
func (s *State) trimFingers() {
	if reach := s.Reach(); reach != s.self.ID {
		s.dropFingers(s.self.ID, reach.Next())
		s.dropBeyond(reach)
	}
}
