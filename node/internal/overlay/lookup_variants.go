package overlay

import (
	"context"

	"github.com/chordkv/chord/ring"
)

// This file contains the variants of routing that only the simulator uses: Config.PlainLookups and ring.Rules.

// unconfirmedOwner returns the owner that the last node before the identifier names. Like find_successor in [ToN] Fig.
// 5, it does not contact that owner.
func (w *Walk) unconfirmedOwner(ctx context.Context) (ring.View, error) {
	candidates, err := w.Approach(ctx)
	if err != nil {
		return ring.View{}, err
	}
	before := w.from.Ref
	if before.IsZero() {
		before = w.overlay.lastBefore(w.ID)
	}
	return ring.View{Self: candidates[0], Pred: before}, nil
}

// resolve runs the kind of lookup that Config.PlainLookups selects. Joins always call findSuccessor instead, because
// they need the owner's own view.
func (w *Walk) resolve(ctx context.Context) (ring.View, error) {
	if w.overlay.Config.PlainLookups {
		return w.unconfirmedOwner(ctx)
	}
	return w.findSuccessor(ctx)
}

// route returns n's next step toward id. It leaves out the nodes for which avoid returns true.
func (n *Node) route(id ring.ID, avoid func(ring.ID) bool) ring.Step {
	step := n.usualRoute(id, avoid)
	if rules := n.overlay.Rules; rules != nil && rules.NextHop != nil && !step.Covered {
		step = n.stepTo(rules.NextHops(n.Self, id, n.nodesBefore(id, avoid)))
	}
	return step
}

// fingerOwner looks up the first candidate for the finger interval that begins at start.
func (n *Node) fingerOwner(ctx context.Context, start ring.ID) (ring.View, error) {
	target := start
	if rules := n.overlay.Rules; rules != nil && rules.Finger != nil {
		target = rules.FingerTarget(n.Self, start, n.intervalEnd(start))
	}
	w := n.overlay.walk(target)
	defer w.end()
	w.start(ring.Ref{})
	return w.resolve(ctx)
}
