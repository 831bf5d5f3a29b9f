package overlay

import (
	"slices"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// This file answers what other processes ask about the ring. These calls never wait.

// hosted returns an own node and its snapshot. The error is ErrNotReady if the node has no place in a ring yet, or
// gives it up; a node that is joining has one already.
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

// Neighbors is Process.Neighbors.
func (o *Overlay) Neighbors(node ring.ID) (ring.View, error) {
	_, s, err := o.hosted(node)
	if err != nil {
		return ring.View{}, err
	}
	return s.View, nil
}

// Notify is Process.Notify.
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

// Changed is Process.Changed.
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
		o.Suspects.Drop(from.Addr) // it has just called, so it is alive
		n.stabilizeSoon()
	}
	return nil
}

// Route is Process.Route.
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
		n.stabilizeSoon() // the caller got no answer from the successor: find out whether it is dead
	}
	return n.route(id, kv.Avoiding(avoid)), nil
}
