package overlay

import (
	"context"
	"time"

	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// Maintenance of the ring: stabilize and rectify as in [Zave] section IV (see package ring), fix_fingers as in [ToN]
// section IV-E.
//
// Deviation: [Zave] notifies the successor at the end of every stabilization. A successor that already has this node
// as predecessor would do nothing, so it is not called; a stable ring costs one call per node and interval. Rounds
// become rarer while nothing changes: a process that uses a dead node finds out sooner, hearsay tells of other
// deaths, and a node stabilizes at once when a newcomer calls it, or when its successor tells it of one.

// StabilizeAfter makes the node's next round of stabilization happen after d at the latest, and others after it.
// While nothing changes, each wait is twice as long as the one before, up to Config.StabilizeQuiet.
func (n *Node) StabilizeAfter(d time.Duration) {
	n.overlay.After(&n.nextRound, d, func(ctx context.Context) {
		n.stabilize(ctx)
		const maxDoublings = 16
		interval := n.overlay.Config.StabilizeInterval
		doublings := min(n.rounds.Add(1)-1, maxDoublings)
		n.StabilizeAfter(max(interval, min(interval<<doublings, n.overlay.Config.StabilizeQuiet)))
	})
}

// resetBackoff makes rounds of stabilization frequent again: a change at one node concerns others, and may be the first of
// many. If rounds have become rarer, the next one comes early.
func (n *Node) resetBackoff() {
	quietRounds := n.rounds.Swap(0)
	if quietRounds > 1 && n.overlay.Config.StabilizeQuiet > n.overlay.Config.StabilizeInterval {
		n.StabilizeAfter(n.overlay.Config.StabilizeInterval)
	}
}

// The states of Node.Stabilizing.
const (
	idle int32 = iota
	running
	runningAgain
)

// stabilizeSoon runs a round of stabilization on a task of its own.
func (n *Node) stabilizeSoon() {
	if n.Stabilizing.Load() != runningAgain {
		n.overlay.Runtime.Go(func() { n.stabilize(n.overlay.Context) })
	}
}

// stabilize runs a round of stabilization, and another if one was asked for meanwhile. If another task is running
// one, it only asks that task for another.
func (n *Node) stabilize(ctx context.Context) {
	if mutant.RoundsOverlap.On() {
		n.stabilizeOnce(ctx)
		return
	}
	// Bound: one of the three conditions holds, unless another task has changed the state in between.
	for !n.Stabilizing.CompareAndSwap(idle, running) {
		if n.Stabilizing.CompareAndSwap(running, runningAgain) || n.Stabilizing.Load() == runningAgain {
			return
		}
	}
	// Bound: a round is run again only if another task has asked for it.
	for {
		n.Stabilizing.Store(running)
		n.stabilizeOnce(ctx)
		if n.Stabilizing.CompareAndSwap(running, idle) {
			return
		}
	}
}

// stabilizeOnce is stabilize in [ToN] Fig. 6, as corrected in [Zave]. It asks the first successor for its view, drops
// the successor if it is dead, and otherwise copies its successor list. If the successor's predecessor is closer to n,
// n adopts that node and repeats the procedure. Finally, n notifies its first successor.
func (n *Node) stabilizeOnce(ctx context.Context) {
	var dropped ring.Ref
	flapping := false // a successor was dropped, adopted again, and dropped again
	for range n.overlay.Config.Successors + n.overlay.Config.MaxAttempts {
		n.shortcut()
		view := n.Snap.Load().View
		succView := view // a node without successors is its own successor
		if len(view.Succs) > 0 {
			succ := view.Succs[0]
			fetched, err := n.overlay.CallNeighbors(ctx, succ)
			if kv.Dead(err) {
				flapping = flapping || succ == dropped
				dropped = succ
				n.change(func(st *ring.State) bool { return st.DropSuccessor(succ) })
				continue
			}
			if err != nil {
				return
			}
			n.change(func(st *ring.State) bool { return st.AdoptSuccessor(fetched) })
			succView = fetched
		}
		adopted := n.adoptCloser(ctx, succView)
		if !adopted {
			n.notify(ctx, succView)
			return
		}
	}
	// A node that has lost its whole list follows predecessors backward around the ring, which can take many rounds.
	// Each of them finds a closer successor, so they end. A flapping successor could keep them going without a pause.
	if !n.overlay.Config.PlainMaintenance && !flapping {
		n.stabilizeSoon()
	}
}

// adoptCloser adopts the predecessor of n's first successor, with the view succ, if it lies between and answers.
func (n *Node) adoptCloser(ctx context.Context, succ ring.View) bool {
	if !ring.Between(n.Self.ID, succ.Pred.ID, succ.Self.ID) {
		return false
	}
	v, err := n.overlay.CallNeighbors(ctx, succ.Pred)
	if mutant.AdoptUnasked.On() {
		v, err = ring.View{Self: succ.Pred, Succs: append([]ring.Ref{succ.Self}, succ.Succs...)}, nil
	}
	if err != nil {
		return false
	}
	return n.change(func(st *ring.State) bool { return st.AdoptSuccessor(v) })
}

// notify is the sending side of notify in [ToN] Fig. 6. It tells n's first successor, whose view is succ, that n may be
// its predecessor. Overlay.Notify receives the RPC and starts rectify.
//
// A node without successors has no node to notify. It checks its predecessor instead, and becomes its own predecessor
// if that node is dead.
func (n *Node) notify(ctx context.Context, succ ring.View) {
	if succ.Pred == n.Self {
		return
	}
	if succ.Self.ID != n.Self.ID {
		_ = n.overlay.callNotify(ctx, succ.Self, n.Self) // if the RPC fails, the next round repeats it
		return
	}
	if _, err := n.overlay.CallNeighbors(ctx, succ.Pred); kv.Dead(err) {
		n.change(func(st *ring.State) bool { return st.ReplacePredecessor(succ.Pred, n.Self) })
	}
}

// rectify is Rectify in [Zave], which replaces both the receiving side of notify and check_predecessor in [ToN] Fig. 6.
// A node that has notified n becomes n's predecessor if it is closer than the current predecessor, or if the current
// predecessor is dead.
//
// Deviation: [Zave] adopts a closer node without contacting it. Here the node must first respond under the identifier
// that it claims, so that a forged notification changes nothing.
func (n *Node) rectify(ctx context.Context) {
	// Bound: at most one candidate waits, and only another notify makes a new one.
	for {
		candidate, ok := n.takeCandidate()
		if !ok {
			return
		}
		if _, err := n.overlay.CallNeighbors(ctx, candidate); err != nil {
			continue
		}
		pred := n.Snap.Load().View.Pred
		adopted := n.change(func(st *ring.State) bool { return st.AdoptPredecessor(candidate) })
		if adopted || pred == candidate {
			continue
		}
		if _, err := n.overlay.CallNeighbors(ctx, pred); kv.Dead(err) {
			n.change(func(st *ring.State) bool { return st.ReplacePredecessor(pred, candidate) })
		} else {
			n.rejected.Store(&candidate)
		}
	}
}
