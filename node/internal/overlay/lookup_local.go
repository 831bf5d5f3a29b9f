package overlay

import (
	"slices"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// localStep answers a Route from the own node that knows the shortest way to id: the one whose successor list covers
// id and names the closest node behind it, or, if no list covers id, the one that names the closest node before it.
// A newcomer gets into the lists of the nodes before it one by one, a stabilization later each; so the predecessor
// of an own node may be a closer owner than the lists name.
func (o *Overlay) localStep(id ring.ID, avoid []ring.ID) ring.Step {
	var best ring.Step
	for _, n := range o.Nodes {
		if !n.Snap.Load().placed() {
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

// closer reports whether step a leads closer to id than step b.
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

// neighborVia returns the source of a node in a covered result of localStep.
func (o *Overlay) neighborVia(r ring.Ref) ring.Via {
	if slices.ContainsFunc(o.Nodes, func(n *Node) bool { return slices.Contains(n.Snap.Load().View.Succs, r) }) {
		return ring.ViaSuccessor
	}
	return ring.ViaPredecessor
}

// lastBefore returns the last of the own nodes before an identifier.
func (o *Overlay) lastBefore(id ring.ID) ring.Ref {
	i, _ := slices.BinarySearchFunc(o.Nodes, id, func(n *Node, id ring.ID) int { return n.Self.ID.Compare(id) })
	return o.Nodes[(i+len(o.Nodes)-1)%len(o.Nodes)].Self
}

// Hint returns the node of another process that owns id as far as the own nodes know; zero if none of their
// successor lists covers id.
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
