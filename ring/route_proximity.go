package ring

import "math"

// Greedy routing picks the node that most closely precedes the identifier. A route through a slightly more distant node
// may take the same number of hops and much less time. This is especially likely near the end of a lookup, when a whole
// successor list is available [Gummadi et al., SIGCOMM 2003: proximity route selection]. State.cheapest therefore rates
// each next hop by its own cost plus the estimated cost of the hops that will follow.

// Toll is a cost function for routing. It returns the cost of a hop to a node, such as the round-trip time, in any
// unit. It returns 0 if the cost is unknown.
type Toll func(Ref) float64

// laterHopWeight is the cost of each hop after the first, as a multiple of the mean toll. With a weight below 1.25,
// lookups send more RPCs and are barely faster.
const laterHopWeight = 1.25

// candidate is a next hop, with the estimated cost of the whole route that starts with it.
type candidate struct {
	via  Ref
	cost float64
}

// cheapest returns up to maxAlternatives nodes strictly between this node and x, sorted by the estimated cost of the
// route to x through each of them. Among nodes of equal cost, the closest to x comes first.
func (s *State) cheapest(x ID, avoid func(ID) bool, toll Toll) []Ref {
	var inline [maxAlternatives]candidate
	best := inline[:0]
	usual := s.usualToll(toll)
	hops := s.hopEstimator()
	for _, table := range [2][]Ref{s.fingers, s.succs} {
		for i := len(table) - 1; i >= 0; i-- {
			n := table[i]
			if !Between(s.self.ID, n.ID, x) {
				continue
			}
			if avoid != nil && avoid(n.ID) {
				continue
			}
			cost := toll(n)
			if cost == 0 {
				cost = usual
			}
			// The conversion prevents a fused multiply-add, with which the route would depend on the processor.
			best = insertCandidate(best, candidate{n, cost + float64(laterHopWeight*usual*hops(Distance(n.ID, x)))})
		}
	}
	nodes := make([]Ref, len(best))
	for i := range best {
		nodes[i] = best[i].via
	}
	return nodes
}

// insertCandidate inserts w into best, which is sorted by cost. If best is at capacity, the most expensive candidate is
// dropped.
func insertCandidate(best []candidate, w candidate) []candidate {
	at := len(best)
	for at > 0 && w.cost < best[at-1].cost {
		at--
	}
	if at == cap(best) {
		return best
	}
	best = best[:min(len(best)+1, cap(best))]
	copy(best[at+1:], best[at:])
	best[at] = w
	return best
}

// usualToll returns the mean of the known tolls to the fingers. If none is known, it uses the successors instead. It
// returns 0 if no toll is known at all.
func (s *State) usualToll(toll Toll) float64 {
	for _, table := range [2][]Ref{s.fingers, s.succs} {
		sum, known := 0.0, 0
		for _, n := range table {
			if t := toll(n); t > 0 {
				sum += t
				known++
			}
		}
		if known > 0 {
			return sum / float64(known)
		}
	}
	return 0
}

// hopEstimator returns a function that estimates how many hops a lookup needs to cover a distance, including the hop to
// the owner. It assumes that every successor list spans the same distance as this node's list. Within that distance, a
// lookup takes one hop. Beyond it, a lookup takes (b-1)/b hops for each digit of the distance in base b [Li et al.,
// INFOCOM 2005].
func (s *State) hopEstimator() func(distance ID) float64 {
	const justBeyond = 1.7 // fitted to greedy routing
	reach := Distance(s.self.ID, s.Reach()).float()
	base, digit := float64(int(2)<<s.extra), float64(1+s.extra)
	perDoubling := (1 - 1/base) / digit
	return func(distance ID) float64 {
		times := distance.float() / reach
		if times <= 1 {
			return 1
		}
		fraction, exponent := math.Frexp(times)
		// This approximates log2(times) by linear interpolation between powers of two.
		doublings := float64(exponent) + 2*fraction - 2
		return justBeyond + float64(perDoubling*doublings) // not fused, as in cheapest
	}
}
