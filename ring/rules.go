package ring

import (
	"fmt"
	"slices"
)

// Rules replaces Chord's routing decisions, so that variants can be studied in the simulator. A nil function keeps the
// usual decision. The rules choose only among options that bring a lookup closer to its identifier, so a poor rule
// makes lookups longer, but cannot send them in circles.
//
// The functions must not block. For a reproducible simulation, they must not use the real clock or unseeded randomness.
type Rules struct {
	// Finger returns the identifier whose owner becomes the finger of the node self for the interval [start, end). The
	// result must lie in that interval. Chord's rule returns start.
	Finger func(self Ref, start, end ID) ID

	// NextHop returns the index of the candidate to which the node self sends a lookup for x. The candidates are the
	// node's fingers and successors that lie between self and x, except those that the lookup has found unresponsive.
	// There is at least one, and the closest to x comes first, so Chord's rule returns 0. NextHop is not called for the
	// last step, in which the node names the owner.
	NextHop func(self Ref, x ID, candidates []Ref) int
}

// FingerTarget returns the identifier to look up for the finger interval [start, end). It panics if the rule Finger
// returns an identifier outside that interval.
func (r *Rules) FingerTarget(self Ref, start, end ID) ID {
	target := r.Finger(self, start, end)
	if target != start && !Between(start, target, end) {
		panic(fmt.Sprintf("ring: the finger rule returned %v, which is outside the interval [%v, %v)", target, start, end))
	}
	return target
}

// NextHops returns the nodes for a [Step]: the candidate that the rule NextHop chooses, and then the fallbacks closest
// to x. The candidates must come from [State.Preceding]. NextHops panics if the rule returns an invalid index.
func (r *Rules) NextHops(self Ref, x ID, candidates []Ref) []Ref {
	if len(candidates) == 0 {
		return nil
	}
	i := r.NextHop(self, x, slices.Clone(candidates))
	if i < 0 || i >= len(candidates) {
		panic(fmt.Sprintf("ring: the next-hop rule returned the index %d, but there are %d candidates", i, len(candidates)))
	}
	nodes := slices.Concat(candidates[i:i+1], candidates[:i], candidates[i+1:])
	return nodes[:min(len(nodes), maxAlternatives)]
}

// Preceding returns all fingers and successors that lie strictly between this node and x, the closest to x first. The
// second argument is an optional filter, as for [State.Route].
func (s *State) Preceding(x ID, avoid func(ID) bool) []Ref {
	return s.closestPrecedingNodes(x, avoid, len(s.fingers)+len(s.succs))
}
