package ring

import "slices"

// Via says how a lookup learned of the node that it contacted in one hop. It only explains a trace: no routing
// decision depends on it.
type Via uint8

// The sources of a hop. The values are those of the wire protocol.
const (
	ViaUnknown     Via = iota // the server did not report the source
	ViaStart                  // the node at which a client entered the ring
	ViaFinger                 // a finger table
	ViaSuccessor              // a successor list
	ViaGossip                 // the member list that a server has learned through gossip
	ViaPredecessor            // a predecessor pointer, which names a node that the successor list lacked
)

var viaNames = [...]string{"unknown", "start", "finger", "successor", "gossip", "predecessor"}

// String returns "start", "finger", "successor", "gossip", "predecessor" or "unknown".
func (v Via) String() string {
	if int(v) >= len(viaNames) {
		v = ViaUnknown
	}
	return viaNames[v]
}

// sourceBits is the size of the bit sets Step.Fingers and Step.Successors.
const sourceBits = 8

// WithSources returns a step of this node with the fields Fingers and Successors filled in.
func (s *State) WithSources(step Step) Step {
	if step.Covered {
		return step
	}
	reach := s.Reach()
	for i := range min(len(step.Nodes), sourceBits) {
		if id := step.Nodes[i].ID; id == reach || Between(s.self.ID, id, reach) {
			step.Successors |= 1 << i
		} else {
			step.Fingers |= 1 << i
		}
	}
	return step
}

// Via returns the table in which the responding node found n, which is one of s.Nodes.
func (s Step) Via(n Ref) Via {
	switch i := slices.Index(s.Nodes, n); {
	case i < 0:
		return ViaUnknown
	case s.Covered || s.Successors>>i&1 != 0:
		return ViaSuccessor
	case s.Fingers>>i&1 != 0:
		return ViaFinger
	}
	return ViaUnknown
}
