package overlay

import (
	"context"
	"slices"

	"github.com/chordkv/chord/ring"
)

// maxBack limits how many predecessor pointers a lookup follows backward from a presumed owner. If a successor list is
// that far out of date, routing again is faster.
const maxBack = 8

// confirm asks the candidates for their views, in order, until one of them turns out to own w.ID. It returns false if
// none does, and the lookup then continues.
//
// A candidate owns w.ID in either of two cases. Normally, w.ID is in the candidate's key range. Or the candidate's
// predecessor is dead, and the candidate is the first live node after w.ID. If instead the predecessor is alive, then
// it has joined recently, and confirm asks that predecessor next.
func (w *Walk) confirm(ctx context.Context, candidates []ring.Ref) (ring.View, bool) {
	var preds []ring.ID // candidates that came from a predecessor pointer
	stepsBack := 0
	for len(candidates) > 0 && len(w.Hops) < w.overlay.Config.MaxHops && stepsBack < maxBack {
		candidate := candidates[0]
		candidates = candidates[1:]
		if w.isDead(candidate) {
			continue
		}
		var view ring.View
		if err := w.readView(ctx, lead{candidate, w.candidateVia(candidate, preds)}, &view); err != nil {
			continue
		}
		if view.Arc().Contains(w.ID) {
			return view, true
		}

		// The candidate's predecessor lies between w.ID and the candidate.
		closer := view.Pred
		if w.isDead(closer) {
			if w.FromRoster {
				// The routing table may lack a live node that precedes the dead predecessor.
				return view, false
			}
			first, found := w.firstLiveAfter(ctx)
			if !found {
				return view, false
			}
			if first == candidate {
				return view, true // the candidate is about to inherit the dead predecessor's key range
			}
			closer = first
		} else {
			preds = append(preds, closer.ID)
		}
		// If the closer node is dead, the candidate may still be the owner, so it is asked again afterward.
		candidates = append([]ring.Ref{closer, candidate}, candidates...)
		stepsBack++
	}
	return ring.View{}, false
}

// isDead reports whether the lookup has found a node to be dead.
func (w *Walk) isDead(r ring.Ref) bool { return slices.Contains(w.Dead, r.ID) }

// candidateVia returns how the lookup learned of a candidate for the owner.
func (w *Walk) candidateVia(c ring.Ref, preds []ring.ID) ring.Via {
	switch {
	case slices.Contains(preds, c.ID):
		return ring.ViaPredecessor
	case w.FromRoster:
		return ring.ViaGossip
	case w.from.IsZero():
		return w.overlay.neighborVia(c)
	}
	return ring.ViaSuccessor
}

// firstLiveAfter returns the first node at or after w.ID that is not known to be dead.
//
// It reads the result from the successor list of the last live node before w.ID, because that list learns of new nodes
// first. The candidates may have come from a more distant node, whose list still lacks a new node.
func (w *Walk) firstLiveAfter(ctx context.Context) (ring.Ref, bool) {
	var before ring.View
	from := w.from
	if from.IsZero() {
		from.Ref = w.overlay.lastBefore(w.ID)
	}
	if err := w.readView(ctx, from, &before); err != nil {
		return ring.Ref{}, false
	}
	mayLive := func(r ring.Ref) bool { return !w.isDead(r) }
	// Each iteration either moves closer to w.ID or finds another dead node.
	for len(w.Hops) < w.overlay.Config.MaxHops {
		preceding, following := splitSuccessors(before, w.ID)
		if !slices.ContainsFunc(preceding, mayLive) {
			first := slices.IndexFunc(following, mayLive)
			if first < 0 {
				return ring.Ref{}, false
			}
			return following[first], true
		}
		for _, succ := range slices.Backward(preceding) {
			if w.isDead(succ) {
				continue
			}
			var view ring.View
			if err := w.readView(ctx, lead{succ, ring.ViaSuccessor}, &view); err == nil {
				before = view
				break
			}
		}
	}
	return ring.Ref{}, false
}

// splitSuccessors divides a node's successor list into the entries before id, and the entries at or after id.
func splitSuccessors(v ring.View, id ring.ID) (preceding, following []ring.Ref) {
	i := 0
	for i < len(v.Succs) && ring.Between(v.Self.ID, v.Succs[i].ID, id) {
		i++
	}
	return v.Succs[:i], v.Succs[i:]
}

// readView fetches the view of a node into v. This counts as a hop, unless the node is local.
func (w *Walk) readView(ctx context.Context, to lead, v *ring.View) error {
	if to.Addr == w.overlay.Address {
		own, err := w.overlay.Neighbors(to.ID)
		if err != nil {
			w.avoid = append(w.avoid, to.ID)
			w.Dead = append(w.Dead, to.ID)
			return err
		}
		*v = own
		return nil
	}
	return w.hop(ctx, to, func() (covered bool, err error) {
		*v, err = w.overlay.CallNeighbors(ctx, to.Ref)
		return err == nil && v.Arc().Contains(w.ID), err
	})
}
