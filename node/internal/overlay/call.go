package overlay

import (
	"context"

	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// Suspect records that an RPC to ref has failed, and removes ref from the local finger tables. If ref's server was not
// already suspected, the local nodes whose first successor is on that server stabilize at once.
func (o *Overlay) Suspect(ref ring.Ref, err error) {
	for _, n := range o.Nodes {
		n.dropFinger(ref)
	}
	now := o.Steady()
	added := o.Suspects.Add(ref.Addr, now, now.Add(o.Config.SuspectTime))
	if !added {
		return
	}
	o.Contacts.setFailed(ref.Addr, true)
	if o.Events.PeerFailed != nil {
		o.Events.PeerFailed(ref, err)
	}
	if !o.Config.PlainMaintenance {
		o.recheck(ref.Addr)
	}
}

// recheck repairs the ring at once around the server at addr, which may have failed.
//
// Servers notice a failure at slightly different times. The node before the failed one may have notified a local node
// while the failed node still seemed alive, so rectify rejected it. That node would not try again until its next round,
// so recheck asks it to stabilize now.
func (o *Overlay) recheck(addr string) {
	for _, n := range o.Nodes {
		view := n.Snap.Load().View
		if kv.FirstSuccessor(view).Addr == addr {
			n.stabilizeSoon()
		}
		if view.Pred.Addr != addr {
			continue
		}
		if early := n.rejected.Swap(nil); early != nil {
			o.Runtime.Go(func() { _ = o.CallChanged(o.Context, *early, n.Self) })
		}
	}
}

// CallNeighbors fetches the view of a node. The protocol also uses this RPC to test whether a node is alive.
//
// Like the other call functions in this file, it sends no RPC if the node is local.
func (o *Overlay) CallNeighbors(ctx context.Context, to ring.Ref) (v ring.View, err error) {
	if to.Addr == o.Address {
		return o.Neighbors(to.ID)
	}
	if o.Suspected(to) {
		// Another RPC to this server has failed recently, and this one would probably wait for the same timeout.
		return ring.View{}, o.NotAsked(to)
	}
	err = o.CallRing(ctx, to, func(ctx context.Context) error {
		v, err = o.Peers.Neighbors(ctx, to)
		if err == nil && v.Self.Addr != to.Addr {
			// The node has moved, and its former address still leads to it. If it seemed alive there, its successor would
			// keep that address as its predecessor, and never accept the new one.
			return errlike.New(kv.ErrNoNode, "%s leads to the server %s", to.Addr, v.Self.Addr)
		}
		return err
	})
	return v, err
}

func (o *Overlay) callNotify(ctx context.Context, to, from ring.Ref) error {
	if to.Addr == o.Address {
		return o.Notify(to.ID, from)
	}
	return o.CallRing(ctx, to, func(ctx context.Context) error {
		return o.Peers.Notify(ctx, to, from)
	})
}

// CallChanged sends the Changed RPC, which tells the first node that the neighbors of the second node have changed.
func (o *Overlay) CallChanged(ctx context.Context, to, from ring.Ref) error {
	if to.Addr == o.Address {
		return o.Changed(to.ID, from)
	}
	return o.CallRing(ctx, to, func(ctx context.Context) error {
		return o.Peers.Changed(ctx, to, from)
	})
}

// callRoute asks a node for its next step toward id. If hurry is set, callRoute fails with ErrNotSoon as soon as the
// response is unusually late, so that the lookup can ask another node.
func (o *Overlay) callRoute(ctx context.Context, to ring.Ref, id ring.ID, avoid []ring.ID, hurry bool) (s ring.Step, err error) {
	if to.Addr == o.Address {
		return o.Route(to.ID, id, avoid)
	}
	ask := func(ctx context.Context) error {
		s, err = o.Peers.Route(ctx, to, id, avoid)
		return err
	}
	if hurry {
		err = o.CallSoon(ctx, to, ask)
	} else {
		err = o.CallRing(ctx, to, ask)
	}
	return s, err
}

// callForward passes a recursive query to a node of another server. It gives up if the acknowledgment is unusually
// late.
func (o *Overlay) callForward(ctx context.Context, to ring.Ref, q kv.Query) error {
	if o.Suspected(to) {
		return o.NotAsked(to)
	}
	return o.CallSoon(ctx, to, func(ctx context.Context) error {
		return o.Peers.Forward(ctx, to, q)
	})
}
