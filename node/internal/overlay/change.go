package overlay

import (
	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/ring"
)

// change applies op to n's state and returns what op reported. It tells others if n's neighbors have changed.
func (n *Node) change(op func(st *ring.State) bool) (done bool) {
	before, after, done := n.Update(op)
	if after == before {
		return done
	}
	unsettled := n.rounds.Load() <= 1 // the neighbors have also changed a moment ago
	n.resetBackoff()
	if err := n.validate(); err != nil {
		if mutant.Invariants {
			panic(err)
		}
		if n.overlay.Events.Violation != nil {
			n.overlay.Events.Violation(n.Self, err)
		}
	}
	n.overlay.Contacts.Remember(after.View.Succs, n.overlay.Address)
	// [ToN] has a node tell its old predecessor about the new one. Here it tells it about every change, so that a
	// newcomer gets into all r lists that it belongs to by r calls, one after the other, instead of in r intervals. The
	// call is in vain if the predecessor is dead or has another successor.
	if pred := before.View.Pred; pred != n.Self {
		if !n.overlay.Config.PlainMaintenance {
			n.overlay.Runtime.Go(func() { _ = n.overlay.CallChanged(n.overlay.Context, pred, n.Self) })
		}
	} else if len(after.View.Succs) == 0 {
		n.stabilizeSoon() // n was alone: its new predecessor is its successor, too
	}
	// A new predecessor copied n's list before it notified n, and was not told of the changes in between.
	if pred := after.View.Pred; unsettled && pred != before.View.Pred && pred != n.Self && !n.overlay.Config.PlainMaintenance {
		n.overlay.Runtime.Go(func() { _ = n.overlay.CallChanged(n.overlay.Context, pred, n.Self) })
	}
	if maySplitOrMerge(before.View, after.View) {
		n.checkSoon()
	}
	if after.Epoch == before.Epoch {
		return done
	}
	n.overlay.OnChange(n, before, after)
	return done
}
