package overlay

import (
	"context"
	"slices"

	"github.com/chordkv/chord/ring"
)

// maxBack bounds how many nodes a lookup asks, each the predecessor of the last, that a successor list did not know.
const maxBack = 8

// confirm asks the candidates in order, and any predecessor that they have between the identifier and themselves,
// until a node owns the identifier: its arc contains it, or its predecessor is known to be dead, and it is the next
// after the last live node before the identifier. It gives up after maxBack such predecessors, because there are
// shorter ways, and on a guess whose predecessor is dead, because a live node may stand before that one.
func (w *Walk) confirm(ctx context.Context, candidates []ring.Ref) (ring.View, bool) {
	var preds []ring.ID // candidates that a predecessor pointer has named
	for back := 0; len(candidates) > 0 && len(w.Hops) < w.overlay.Config.MaxHops && back < maxBack; {
		c := candidates[0]
		candidates = candidates[1:]
		if slices.Contains(w.Dead, c.ID) {
			continue
		}
		var v ring.View
		err := w.readView(ctx, lead{c, w.candidateVia(c, preds)}, &v)
		if err != nil {
			continue
		}
		if v.Arc().Contains(w.ID) {
			return v, true
		}
		between := v.Pred // a node that the successor list did not know yet
		if slices.Contains(w.Dead, between.ID) {
			if w.FromRoster {
				return v, false
			}
			var ok bool
			if between, ok = w.firstLiveAfter(ctx); !ok || between == c {
				return v, ok
			}
		} else {
			preds = append(preds, between.ID)
		}
		candidates = append([]ring.Ref{between, c}, candidates...)
		back++
	}
	return ring.View{}, false
}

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

// firstLiveAfter returns the first node behind the identifier that is not known to be dead, by the successor list of the last
// live node before the identifier. The candidates may be from the list of a node farther away, which does not know
// the newcomers between them yet.
func (w *Walk) firstLiveAfter(ctx context.Context) (ring.Ref, bool) {
	var before ring.View
	from := w.from
	if from.IsZero() {
		from.Ref = w.overlay.lastBefore(w.ID)
	}
	if w.readView(ctx, from, &before) != nil {
		return ring.Ref{}, false
	}
	for len(w.Hops) < w.overlay.Config.MaxHops {
		i := 0
		for i < len(before.Succs) && ring.Between(before.Self.ID, before.Succs[i].ID, w.ID) {
			i++
		}
		closer := slices.IndexFunc(before.Succs[:i], func(r ring.Ref) bool { return !slices.Contains(w.Dead, r.ID) })
		if closer < 0 {
			rest := before.Succs[i:]
			live := slices.IndexFunc(rest, func(r ring.Ref) bool { return !slices.Contains(w.Dead, r.ID) })
			if live < 0 {
				return ring.Ref{}, false
			}
			return rest[live], true
		}
		// Bound: each turn comes closer to the identifier, or finds one more node dead.
		for _, s := range slices.Backward(before.Succs[:i]) {
			var v ring.View
			if !slices.Contains(w.Dead, s.ID) && w.readView(ctx, lead{s, ring.ViaSuccessor}, &v) == nil {
				before = v
				break
			}
		}
	}
	return ring.Ref{}, false
}

// readView reads the view of the node to into v. That is a hop, unless it is an own node.
func (w *Walk) readView(ctx context.Context, to lead, v *ring.View) error {
	if to.Addr == w.overlay.Address {
		own, err := w.overlay.Neighbors(to.ID)
		if err != nil {
			w.avoid, w.Dead = append(w.avoid, to.ID), append(w.Dead, to.ID)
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
