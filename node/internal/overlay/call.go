package overlay

import (
	"context"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// Suspect notes that the process that hosts ref did not answer, and takes ref out of the own nodes' fingers. Own
// nodes whose first successor that process hosts stabilize at once.
func (o *Overlay) Suspect(ref ring.Ref, err error) {
	for _, n := range o.Nodes {
		n.dropFinger(ref)
	}
	now := o.Steady()
	added := o.Suspects.Add(ref.Addr, now, now.Add(o.Config.SuspectTime))
	if !added {
		return
	}
	if o.Events.PeerFailed != nil {
		o.Events.PeerFailed(ref, err)
	}
	if !o.Config.PlainMaintenance {
		o.recheck(ref.Addr)
	}
}

// recheck closes the ring at once around the local nodes' neighbors at addr, which may have failed.
//
// Servers notice a failure at slightly different times. The node before a failed one may therefore have notified the
// node after it too early, and would not try again until its next round. It is asked to try again now.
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

func (o *Overlay) CallNeighbors(ctx context.Context, to ring.Ref) (v ring.View, err error) {
	if to.Addr == o.Address {
		return o.Neighbors(to.ID)
	}
	if o.Suspected(to) {
		// Another call of this process has failed lately; this one would only wait as long, in vain.
		return ring.View{}, o.NotAsked(to)
	}
	err = o.CallRing(ctx, to, func(ctx context.Context) error {
		v, err = o.Peers.Neighbors(ctx, to)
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

func (o *Overlay) CallChanged(ctx context.Context, to, from ring.Ref) error {
	if to.Addr == o.Address {
		return o.Changed(to.ID, from)
	}
	return o.CallRing(ctx, to, func(ctx context.Context) error {
		return o.Peers.Changed(ctx, to, from)
	})
}

// callRoute asks the node to for the way to id. In a hurry it fails with ErrNotSoon when the answer is unusually
// late, because the lookup can ask other nodes.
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

// callForward hands a query over to a node of another process. It gives up if that is unusually slow to take it.
func (o *Overlay) callForward(ctx context.Context, to ring.Ref, q kv.Query) error {
	if o.Suspected(to) {
		return o.NotAsked(to)
	}
	return o.CallSoon(ctx, to, func(ctx context.Context) error {
		return o.Peers.Forward(ctx, to, q)
	})
}
