package sim

import "github.com/chordkv/chord/ring"

// RingState describes the ring at one moment of a run.
type RingState struct {
	Nodes int // serving nodes
	Stale int // subset of Nodes: the first successor is not the next serving node

	Sample  []RingNode // the nodes in clockwise order; in a ring of more than 1,000 nodes, every k-th one
	Fingers []ring.Ref // the fingers of Sample[0]
}

// RingNode is a node in a RingState.
type RingNode struct {
	ring.Ref
	Stale bool // the first successor is not the next serving node
}

const ringSample = 1000

// ringState compares every node's first successor with the oracle. It does not change the run.
func (r *runner) ringState() RingState {
	s := RingState{Nodes: r.oracle.Len()}
	stride, i := (s.Nodes+ringSample-1)/ringSample, 0
	r.oracle.from(ring.ID{}, func(n ring.Ref) bool {
		number, _ := numberOf(n.Addr)
		p := r.w.Host(int(number)).Process()
		next, _ := r.oracle.Owner(n.ID.Next())
		stale := false
		if p != nil { // else the server has just finished leaving
			view, err := p.Neighbors(n.ID)
			stale = err == nil && next != n && (len(view.Succs) == 0 || view.Succs[0] != next)
			if i == 0 {
				s.Fingers = p.Fingers(n.ID)
			}
		}
		if stale {
			s.Stale++
		}
		if i%stride == 0 {
			s.Sample = append(s.Sample, RingNode{n, stale})
		}
		i++
		return true
	})
	return s
}
