package overlay

import (
	"slices"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// localStep performs one routing step toward id for the whole server. It returns the best step that any local node
// offers; see closer.
func (o *Overlay) localStep(id ring.ID, avoid []ring.ID) ring.Step {
	return o.bestStep(id, avoid, (*Snapshot).placed)
}

// coveringStep is like localStep, but its result is valid only if Step.Covered is set. It skips the nodes that cannot
// name the owner, because ranking their next hops is the most expensive part of a lookup.
func (o *Overlay) coveringStep(id ring.ID, avoid []ring.ID) ring.Step {
	return o.bestStep(id, avoid, func(s *Snapshot) bool {
		succs := s.View.Succs
		mayCover := len(succs) == 0 || s.Arc.Contains(id) || ring.Arc{After: s.View.Self.ID, Through: succs[len(succs)-1].ID}.Contains(id)
		return mayCover && s.placed()
	})
}

// bestStep returns the best step toward id that the eligible local nodes offer.
//
// A new node enters the successor lists of the nodes before it one list at a time, so it may be a local node's
// predecessor before any local list contains it. If such a predecessor follows id more closely than the owner that the
// lists name, it becomes the first candidate.
func (o *Overlay) bestStep(id ring.ID, avoid []ring.ID, eligible func(*Snapshot) bool) ring.Step {
	var best ring.Step
	for _, n := range o.Nodes {
		if !eligible(n.Snap.Load()) {
			continue
		}
		step := n.route(id, kv.Avoiding(avoid))
		if len(step.Nodes) == 0 {
			continue
		}
		if len(best.Nodes) == 0 || closer(id, step, best) {
			best = step
		}
	}
	if !best.Covered {
		return best
	}
	for _, n := range o.Nodes {
		pred := n.Snap.Load().View.Pred
		closerOwner := ring.Distance(id, pred.ID).Less(ring.Distance(id, best.Nodes[0].ID))
		if closerOwner && !slices.Contains(avoid, pred.ID) {
			best.Nodes = append([]ring.Ref{pred}, best.Nodes...)
		}
	}
	return best
}

// closer reports whether step a is better than step b for a lookup of id. A step that names the owner beats one that
// does not. Of two owners, the first one after id is better. Of two next hops, the last one before id is better.
func closer(id ring.ID, a, b ring.Step) bool {
	switch {
	case a.Covered != b.Covered:
		return a.Covered
	case a.Covered:
		return ring.Distance(id, a.Nodes[0].ID).Less(ring.Distance(id, b.Nodes[0].ID))
	default:
		return ring.Distance(a.Nodes[0].ID, id).Less(ring.Distance(b.Nodes[0].ID, id))
	}
}

// neighborVia returns where localStep found a candidate for the owner: in a successor list or in a predecessor pointer.
func (o *Overlay) neighborVia(r ring.Ref) ring.Via {
	if slices.ContainsFunc(o.Nodes, func(n *Node) bool { return slices.Contains(n.Snap.Load().View.Succs, r) }) {
		return ring.ViaSuccessor
	}
	return ring.ViaPredecessor
}

// lastBefore returns the local node that most closely precedes id.
func (o *Overlay) lastBefore(id ring.ID) ring.Ref {
	i, _ := slices.BinarySearchFunc(o.Nodes, id, func(n *Node, id ring.ID) int { return n.Self.ID.Compare(id) })
	return o.Nodes[(i+len(o.Nodes)-1)%len(o.Nodes)].Self
}

// Hint returns the first node of another server among the candidates for the owner of id. It uses only local state, and
// returns zero if no local node knows the owner.
func (o *Overlay) Hint(id ring.ID) ring.Ref {
	if step := o.localStep(id, nil); step.Covered {
		for _, r := range step.Nodes {
			if r.Addr != o.Address {
				return r
			}
		}
	}
	return ring.Ref{}
}
