package overlay

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/node/internal/env"
	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// Join is join in [ToN] Fig. 6, as corrected in [Zave]. It adds n to the ring that the server seed belongs to. Join
// finds the node that precedes n, copies that node's successor list, and waits until both neighbors have accepted n.
//
// The caller lets n serve only after Join returns. Before that, the successor may still claim n's key range, so a key
// could have two owners (mutant serve-early).
func (n *Node) Join(ctx context.Context, seed ring.Ref) error {
	var err error
	for attempt := range n.overlay.Config.MaxAttempts {
		if attempt > 0 {
			pause := n.overlay.Jitter(n.overlay.Config.StabilizeInterval / 4)
			if err := n.overlay.Runtime.Sleep(ctx, pause); err != nil {
				return err
			}
		}
		var before ring.View
		before, err = n.findPredecessor(ctx, seed)
		if errors.Is(err, kv.ErrTaken) {
			return err
		}
		if err != nil {
			continue
		}
		joined := n.change(func(st *ring.State) bool { return st.Join(before) })
		if !joined {
			err = errlike.New(kv.ErrNoRoute, "the ring changed during the join")
			continue
		}
		if mutant.ServeEarly.On() {
			n.SetServing(true)
		}
		if err = n.Accepted(ctx); err == nil {
			return nil
		}
	}
	return err
}

// Accepted stabilizes until n's successor has n as its predecessor, and n's predecessor has n as its successor.
//
// The first condition is not enough if two nodes join at adjacent positions. Their common successor accepts the second
// node. That node does not know the first one yet, and would claim the first node's key range too.
func (n *Node) Accepted(ctx context.Context) error {
	wait := 5 * time.Millisecond // time for the successor's rectify to call n back
	for range n.overlay.Config.MaxAttempts {
		n.stabilize(ctx)
		succs := n.Snap.Load().View.Succs
		if len(succs) == 0 {
			return errlike.New(kv.ErrNoRoute, "the joining virtual node has no live successor")
		}
		succ, err := n.overlay.CallNeighbors(ctx, succs[0])
		if err == nil && succ.Pred == n.Self {
			linked := n.linkedFromPredecessor(ctx)
			if linked {
				return nil
			}
		}
		if err := n.overlay.Runtime.Sleep(ctx, wait); err != nil {
			return err
		}
		wait *= 2
	}
	return errlike.New(kv.ErrNoRoute, "the joining virtual node has not been accepted by its neighbors %v", n.Snap.Load().View)
}

// linkedFromPredecessor reports whether n's predecessor has n as its first successor. If not, it takes a step toward
// that state, so that the caller's next attempt can succeed.
func (n *Node) linkedFromPredecessor(ctx context.Context) bool {
	pred := n.Snap.Load().View.Pred
	v, err := n.overlay.CallNeighbors(ctx, pred)
	if err != nil || len(v.Succs) == 0 {
		return false
	}
	next := v.Succs[0]
	switch {
	case next == n.Self:
		return true
	case ring.Between(n.Self.ID, next.ID, pred.ID):
		// The predecessor skips n. It may have stabilized before n joined, or may still suspect n's server.
		_ = n.overlay.CallChanged(ctx, pred, n.Self)
	default:
		// Another node has joined between the predecessor and n.
		if _, err := n.overlay.CallNeighbors(ctx, next); err == nil {
			n.change(func(st *ring.State) bool { return st.AdoptPredecessor(next) })
		}
	}
	return false
}

// findPredecessor returns the view of the last live node before n. Dead nodes between that node and n are removed from
// the view's successor list, because that node is about to drop them anyway.
//
// The owner of n's identifier names a predecessor, but other nodes may have joined after that predecessor since. If n
// copied the list of such a distant node, n's own list could skip live nodes, which breaks Zave's invariant.
// findPredecessor therefore moves forward until no live node is left in between. ring.State.Join checks the same
// condition (mutant join-far, with join-anywhere).
func (n *Node) findPredecessor(ctx context.Context, seed ring.Ref) (ring.View, error) {
	w := Walk{overlay: n.overlay, ID: n.Self.ID}
	w.start(seed)
	owner, err := w.findSuccessor(ctx)
	switch {
	case err != nil:
		return ring.View{}, err
	case owner.Self.ID == n.Self.ID && owner.Self.Addr != n.Self.Addr: // another live server has n's identifier
		return ring.View{}, &kv.TakenError{Addr: owner.Self.Addr}
	}
	v, err := n.overlay.CallNeighbors(ctx, owner.Pred)
	if kv.Dead(err) {
		// The owner's predecessor is dead, and the owner has not replaced it yet. Start instead from a node whose
		// successor list covers the dead node's identifier.
		w := Walk{overlay: n.overlay, ID: owner.Pred.ID}
		w.start(owner.Self)
		if _, err = w.Approach(ctx); err == nil {
			v, err = n.overlay.CallNeighbors(ctx, w.from.Ref)
		}
	}
	for range n.overlay.Config.MaxHops {
		if err != nil {
			return ring.View{}, err
		}
		next, ok := n.lastLiveBefore(ctx, &v)
		if !ok || mutant.JoinFar.On() {
			return v, nil
		}
		v, err = n.overlay.CallNeighbors(ctx, next)
	}
	return ring.View{}, errlike.New(kv.ErrNoRoute, "the join needed more than %d hops", n.overlay.Config.MaxHops)
}

// lastLiveBefore returns the last node in v's successor list that precedes n and responds. If there is none, it removes
// the unresponsive nodes before n from the list, and returns false.
func (n *Node) lastLiveBefore(ctx context.Context, v *ring.View) (ring.Ref, bool) {
	preceding, following := splitSuccessors(*v, n.Self.ID)
	for _, s := range slices.Backward(preceding) {
		if _, err := n.overlay.CallNeighbors(ctx, s); err == nil {
			return s, true
		}
	}
	v.Succs = following
	return ring.Ref{}, false
}

// Yields reports whether n must not be elected as an owner. That is the case if its server is leaving the ring or has
// stopped, or if n has stepped aside.
func (n *Node) Yields() bool { return n.overlay.Phase.Load() >= env.Closing || n.Aside.Load() }
