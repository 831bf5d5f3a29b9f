package ring

import "math"

// Greedy routing goes to the node that is closest before the identifier. But over a node a little farther from the
// identifier, a lookup may take as many hops and much less time. That is so most of all near the end, where there is a
// whole successor list to choose from [Gummadi et al., SIGCOMM 2003: proximity route selection]. So State.cheapest
// compares ways by what their first hop takes and by how many hops will follow.

// Toll is a cost function for routing. It returns the cost of a hop to a node, such as the round-trip time, in any
// unit. It returns 0 if the cost is unknown.
type Toll func(Ref) float64

// laterHopWeight is the factor by which hops after the first count more than the usual toll. With less than 1.25, lookups
// make more calls, and take hardly less time.
const laterHopWeight = 1.25

// candidate is a next hop, and the estimated cost of the whole way to the identifier that begins with it.
type candidate struct {
	via  Ref
	cost float64
}

// cheapest returns up to maxAlternatives nodes strictly between self and x, sorted by the cost of the way to x that
// begins with a hop to them. Of nodes with the same cost, the closest to x comes first.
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
			best = insertCandidate(best, candidate{n, cost + laterHopWeight*usual*hops(Distance(n.ID, x))})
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

// usualToll returns the mean of the known tolls to the fingers; if none of these is known, of those to the successors;
// and 0 if no toll is known at all.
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

// hopEstimator returns a function that estimates how many hops a lookup makes over a distance, the hop to the owner
// included. It takes all successor lists to reach as far as that of this node. Within this reach a lookup makes one
// hop, and beyond it (b-1)/b hops for each digit of the distance in base b [ToN, section IV-E; Li et al., INFOCOM
// 2005].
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
		doublings := float64(exponent) + 2*fraction - 2 // the logarithm, interpolated between powers of two: an estimate needs no better one
		return justBeyond + perDoubling*doublings
	}
}
