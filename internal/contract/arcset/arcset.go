package arcset

import (
	"slices"

	"github.com/chordkv/chord/ring"
)

// Contains reports whether a position is in the set.
func Contains(set []ring.Arc, at ring.ID) bool {
	for i := range set {
		if set[i].Contains(at) {
			return true
		}
	}
	return false
}

// Overlaps reports whether some position of arc is in the set.
func Overlaps(set []ring.Arc, arc ring.Arc) bool {
	return slices.ContainsFunc(set, func(a ring.Arc) bool { return a.Contains(arc.Through) || arc.Contains(a.Through) })
}

// Without returns what is left of the set when some key ranges are removed from it.
func Without(set []ring.Arc, removed ...ring.Arc) []ring.Arc {
	for _, arc := range removed {
		if arc.IsFull() {
			return nil
		}
		var left []ring.Arc
		for _, part := range set {
			left = append(left, part.Overlap(ring.Arc{After: arc.Through, Through: arc.After})...)
		}
		set = left
	}
	return set
}

// Split divides arc into the parts that are in the set, and the others. The parts are disjoint even if the key ranges
// of the set overlap.
func Split(set []ring.Arc, arc ring.Arc) (inside, outside []ring.Arc) {
	whole := []ring.Arc{arc}
	if !Overlaps(set, arc) {
		return nil, whole
	}
	outside = Without(whole, set...)
	return Without(whole, outside...), outside
}
