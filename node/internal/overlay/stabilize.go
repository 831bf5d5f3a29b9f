package overlay

import (
	"context"
	"time"

	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// This file implements Stabilize and Rectify from section IV of [Zave].
//
// Deviation: [Zave] notifies the successor at the end of every stabilization. If the successor already has this node as
// its predecessor, the notification would have no effect, so it is not sent. A stable ring thus costs one RPC per node
// and round.
//
// Deviation: rounds become less frequent while nothing changes. Repairs do not have to wait for the next round, because
// a node stabilizes at once when an RPC to its successor fails, when gossip reports the successor as dead, and when the
// successor or a closer node reports a change.

// StabilizeAfter schedules periodic stabilization, with the next round after d at the latest. While the node's
// neighbors stay the same, the interval doubles after each round, up to Config.StabilizeQuiet.
func (n *Node) StabilizeAfter(d time.Duration) {
	n.overlay.After(&n.nextRound, d, func(ctx context.Context) {
		n.stabilize(ctx)
		const maxDoublings = 16
		interval := n.overlay.Config.StabilizeInterval
		doublings := min(n.rounds.Add(1)-1, maxDoublings)
		n.StabilizeAfter(max(interval, min(interval<<doublings, n.overlay.Config.StabilizeQuiet)) + n.overlay.Backoff())
	})
}

// resetBackoff returns to the shortest stabilization interval, because one change in the ring is often followed by
// others. If the interval had grown, the next round is brought forward.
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

// stabilizeSoon starts a round of stabilization in the background.
func (n *Node) stabilizeSoon() {
	if n.Stabilizing.Load() != runningAgain {
		n.overlay.Runtime.Go(func() { n.stabilize(n.overlay.Context) })
	}
}

// stabilize runs a round of stabilization. If another task is already running one, stabilize only asks that task to run
// one more round, and returns at once.
//
// Overlapping rounds could apply their responses out of order, so that an old response replaces a closer successor or
// drops a live one. The compare-and-set in ring.State prevents this too, so the simulator shows the fault only if both
// safeguards are removed (mutant rounds-overlap, with adopt-any or drop-any).
func (n *Node) stabilize(ctx context.Context) {
	if mutant.RoundsOverlap.On() {
		n.stabilizeOnce(ctx)
		return
	}
	// Bound: the loop repeats only if another task has changed the state between these atomic operations.
	for !n.Stabilizing.CompareAndSwap(idle, running) {
		if n.Stabilizing.CompareAndSwap(running, runningAgain) || n.Stabilizing.Load() == runningAgain {
			return
		}
	}
	// Bound: the loop repeats only if another task has requested a round in the meantime.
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
		n.shortcut() // not in the paper; see heal.go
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
	// The round has reached its limit of RPCs. That happens when a node has lost its whole list and follows predecessors
	// backward around the ring. The next round can start at once, because each round finds a closer successor, so the
	// rounds end. A flapping successor is the exception, because it could keep the rounds going without a pause.
	if !n.overlay.Config.PlainMaintenance && !flapping {
		n.stabilizeSoon()
	}
}

// adoptCloser is StabilizeFromPredecessor in [Zave]. The argument succ is the view of n's first successor. If that
// successor's predecessor lies between the two nodes and responds, it becomes n's first successor. adoptCloser reports
// whether that happened.
//
// [ToN] adopts the closer node without contacting it. If that node were dead, n would adopt and drop it again and again
// without notifying its live successor, and the ring would not converge (mutant adopt-unasked).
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
	// Bound: at most one candidate is waiting, and only another notification adds a new one.
	for {
		candidate, ok := n.takeCandidate()
		if !ok {
			return
		}
		v, err := n.overlay.CallNeighbors(ctx, candidate)
		if err != nil {
			continue
		}
		// Only the node itself knows its zone. A notification on its behalf may lack the zone, and a server may have
		// restarted in another one. A joining node waits until its successor has the right zone.
		candidate.Zone = v.Self.Zone
		pred := n.Snap.Load().View.Pred
		if pred.ID == candidate.ID && pred.Addr == candidate.Addr {
			n.change(func(st *ring.State) bool { return st.ReplacePredecessor(pred, candidate) })
			continue
		}
		adopted := n.change(func(st *ring.State) bool { return st.AdoptPredecessor(candidate) })
		if adopted {
			continue
		}
		if _, err := n.overlay.CallNeighbors(ctx, pred); kv.Dead(err) {
			n.change(func(st *ring.State) bool { return st.ReplacePredecessor(pred, candidate) })
		} else {
			n.rejected.Store(&candidate)
		}
	}
}
