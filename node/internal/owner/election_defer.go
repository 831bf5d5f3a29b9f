package owner

import (
	"context"
	"errors"
	"slices"

	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// While the ring is split or has just merged, several nodes can take the same keys for theirs. Paxos keeps that safe,
// but each election interrupts the owner. The typical case is a server that was isolated: its nodes have formed a ring
// of their own, which claims all keys. This file keeps such nodes from deposing the rightful owners. It only ever
// postpones an election, so it has no bearing on safety.

// deferToCloser leaves out the spans whose current owner responds and is closer to the keys than the candidate is. The
// candidate's predecessor is then wrong, and that owner is a better one. Of two nodes that reach each other, only the
// closer one thus ever deposes the other.
func (c *Election) deferToCloser(ctx context.Context) {
	if c.Node.owner.Config.PlainMaintenance || mutant.DeferNever.On() {
		return
	}
	var kept []*Span
	defers := make(map[ring.Ref]bool) // several spans often have the same owner
	for _, q := range c.Spans {
		incumbent, closer := c.closerOwner(q)
		_, asked := defers[incumbent]
		if closer && !asked {
			defers[incumbent] = c.Node.deferTo(ctx, incumbent)
		}
		if !closer || !defers[incumbent] {
			kept = append(kept, q)
		}
	}
	c.limitTo(kept)
}

// closerOwner returns the last elected owner of a span, and reports whether it is a node of another server that comes
// before the candidate, clockwise from the span.
func (c *Election) closerOwner(q *Span) (incumbent ring.Ref, closer bool) {
	if len(q.newest.Group) == 0 {
		return ring.Ref{}, false
	}
	incumbent = ring.Ref{ID: q.newest.Settled.Owner, Addr: q.newest.Group[0].Addr}
	self, end := c.Node.Self, q.Arc.Through
	return incumbent, incumbent.Addr != self.Addr && ring.Distance(end, incumbent.ID).Less(ring.Distance(end, self.ID))
}

// deferTo offers a closer owner to the node as its predecessor, and reports whether that owner should keep its keys.
// Links recover one by one, so just after a reunion an unreachable owner is presumed to be alive.
func (n *Node) deferTo(ctx context.Context, incumbent ring.Ref) bool {
	o := n.owner
	if _, err := o.ring.CallNeighbors(ctx, incumbent); err != nil {
		return errors.Is(err, kv.ErrUnreachable) && o.reuniting()
	}
	_ = o.ring.Notify(n.Self.ID, incumbent) // fails only if the node is giving up its position
	return true
}

// HearBack starts an election at once for the nodes whose last election failed, because the server at addr is back.
func (o *Owner) HearBack(addr string) {
	for _, n := range o.Nodes {
		if n.misses(addr) {
			now := o.Steady()
			o.reunion.Store(&now)
		}
		if n.attempt.Load() != nil {
			n.electAfter(0)
		}
	}
}

// misses reports whether the node's last election lacked the server at addr for a quorum.
func (n *Node) misses(addr string) bool {
	last := n.attempt.Load()
	return last != nil && slices.ContainsFunc(closedIn(last.err), func(e *kv.ClosedError) bool {
		return slices.ContainsFunc(e.Missed, func(m kv.Member) bool { return m.Addr == addr })
	})
}

// reuniting reports whether a server that a quorum lacked has just returned, so that others are likely to follow.
func (o *Owner) reuniting() bool {
	at := o.reunion.Load()
	return at != nil && o.Steady().Sub(*at) < o.Config.RingTimeout/2
}
