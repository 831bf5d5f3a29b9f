package overlay

import (
	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/ring"
)

// change applies op to n's state and returns op's result. If n's neighbors have changed, it also checks the invariants
// and informs the predecessor, healing and the layers above.
func (n *Node) change(op func(st *ring.State) bool) (done bool) {
	before, after, done := n.Update(op)
	if after == before {
		return done
	}
	unsettled := n.rounds.Load() <= 1 // the previous change was at most one round ago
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
	n.announce(before.View, after.View, unsettled)
	if maySplitOrMerge(before.View, after.View) {
		n.checkSoon()
	}
	if after.Epoch != before.Epoch {
		n.overlay.OnChange(n, before, after)
	}
	return done
}

// announce makes the nodes that copy n's successor list stabilize, after n's view has changed.
//
// Deviation: in [ToN], a node tells its old predecessor only about a new predecessor. Here it reports every change. A
// new node therefore enters all r successor lists that it belongs to after r consecutive RPCs, instead of after r
// stabilization intervals. The RPC has no effect if the predecessor is dead or already has a closer successor.
func (n *Node) announce(before, after ring.View, unsettled bool) {
	if before.Pred != n.Self {
		n.sendChanged(before.Pred)
	} else if len(after.Succs) == 0 {
		n.stabilizeSoon() // n was alone, so its new predecessor is also its successor
	}
	// A new predecessor copied n's list before it notified n, so it has missed any change since then.
	newPredecessor := after.Pred != before.Pred && after.Pred != n.Self
	if newPredecessor && unsettled {
		n.sendChanged(after.Pred)
	}
}

// sendChanged tells a node in the background that n's neighbors have changed. If the RPC fails, that node learns of the
// change in its next regular round.
func (n *Node) sendChanged(to ring.Ref) {
	if !n.overlay.Config.PlainMaintenance {
		n.overlay.Runtime.Go(func() { _ = n.overlay.CallChanged(n.overlay.Context, to, n.Self) })
	}
}
