package overlay

import (
	"slices"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// This file handles the RPCs of the ring protocol. Handlers never block (rule 8 in docs/design.md), so the latency of
// these RPCs does not depend on a third server, and a timeout means that the called server has a problem.

// hosted returns a local node and its snapshot. It returns ErrNotReady if the node has no position in a ring yet, or is
// giving up its position. Callers treat that error like a failure of the node. A joining node has a position as soon as
// it has copied a successor list.
func (o *Overlay) hosted(node ring.ID) (*Node, *Snapshot, error) {
	n, err := o.Node(node)
	if err != nil {
		return nil, nil, err
	}
	s := n.Snap.Load()
	if n.Yields() || !s.placed() {
		return nil, nil, kv.ErrNotReady
	}
	return n, s, nil
}

// Neighbors returns the view of a local node: its predecessor and successor list, read atomically.
func (o *Overlay) Neighbors(node ring.ID) (ring.View, error) {
	_, s, err := o.hosted(node)
	if err != nil {
		return ring.View{}, err
	}
	return s.View, nil
}

// Notify handles a notification, in which the sender claims that it may be a local node's predecessor. Verifying the
// claim takes RPCs, so rectify does that in the background.
func (o *Overlay) Notify(node ring.ID, from ring.Ref) error {
	n, s, err := o.hosted(node)
	if err != nil {
		return err
	}
	if from == s.View.Pred || from.ID == n.Self.ID {
		return nil
	}
	start := n.offerCandidate(from)
	if start {
		o.Suspects.Drop(from.Addr)
		o.Runtime.Go(func() { n.rectify(o.Context) })
	}
	return nil
}

// Changed handles a report that the sender's neighbors have changed. The local node stabilizes at once if the sender is
// its first successor, or lies before its first successor.
func (o *Overlay) Changed(node ring.ID, from ring.Ref) error {
	n, s, err := o.hosted(node)
	if err != nil {
		return err
	}
	if len(s.View.Succs) == 0 {
		return nil
	}
	succ := s.View.Succs[0]
	if from.ID == succ.ID || ring.Between(n.Self.ID, from.ID, succ.ID) {
		o.Suspects.Drop(from.Addr) // the server has just sent an RPC, so it is alive
		n.stabilizeSoon()
	}
	return nil
}

// Route handles one step of another server's iterative lookup of id. If node is zero, the local node with the best step
// responds.
func (o *Overlay) Route(node, id ring.ID, avoid []ring.ID) (ring.Step, error) {
	if node.IsZero() {
		if err := o.Present(); err != nil {
			return ring.Step{}, err
		}
		return o.localStep(id, avoid), nil
	}
	n, s, err := o.hosted(node)
	if err != nil {
		return ring.Step{}, err
	}
	succs := s.View.Succs
	successorAvoided := len(succs) > 0 && slices.Contains(avoid, succs[0].ID)
	if successorAvoided && !o.Config.PlainMaintenance {
		n.stabilizeSoon() // the successor may be dead, because the caller's lookup could not use it
	}
	return n.route(id, kv.Avoiding(avoid)), nil
}
