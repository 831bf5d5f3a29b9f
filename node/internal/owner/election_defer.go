package owner

import (
	"context"
	"errors"
	"slices"

	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// While the ring is split or has just merged, several virtual nodes can believe that the same keys are theirs. Paxos
// keeps that safe, but each election interrupts the owner. In the typical case, a server was isolated, and its virtual
// nodes have formed a ring of their own that claims all keys. This file keeps such nodes from deposing the rightful
// owners (mutant DeferNever). It only postpones elections, so it does not affect safety.

// deferToCloser removes the spans whose current owner responds and is closer to the keys than the candidate is. Such an
// owner proves that the candidate's predecessor is wrong. As a result, if two competing virtual nodes can reach each
// other, only the closer one can depose the other.
func (e *Election) deferToCloser(ctx context.Context) {
	if e.Node.owner.Config.PlainMaintenance || mutant.DeferNever.On() {
		return
	}
	var kept []*Span
	defers := make(map[ring.Ref]bool) // several spans often have the same owner
	for _, span := range e.Spans {
		// An isolated node has a span for nearly every owner of the ring. Asking them all would keep its own keys
		// unavailable long after the ring has taken the other spans from it.
		e.narrow()
		if !e.covers(span) {
			continue
		}
		incumbent, closer := e.closerOwner(span)
		_, asked := defers[incumbent]
		if closer && !asked {
			defers[incumbent] = e.Node.deferTo(ctx, incumbent)
		}
		if !closer || !defers[incumbent] {
			kept = append(kept, span)
		}
	}
	e.limitTo(kept)
}

// closerOwner returns the last elected owner of a span. It also reports whether that owner is on another server and is
// closer to the span's keys than the candidate is, measured clockwise from the end of the span.
func (e *Election) closerOwner(span *Span) (incumbent ring.Ref, closer bool) {
	if len(span.newest.Group) == 0 {
		return ring.Ref{}, false
	}
	incumbent = ring.Ref{ID: span.newest.Settled.Owner, Addr: span.newest.Group[0].Addr}
	self, end := e.Node.Self, span.Arc.Through
	return incumbent, incumbent.Addr != self.Addr && ring.Distance(end, incumbent.ID).Less(ring.Distance(end, self.ID))
}

// deferTo offers a closer owner to the node as its predecessor, and reports whether that owner should keep its keys.
// After a partition, network links recover one by one, so for a short time an unreachable owner is presumed to be
// alive.
func (n *Node) deferTo(ctx context.Context, incumbent ring.Ref) bool {
	o := n.owner
	if _, err := o.ring.CallNeighbors(ctx, incumbent); err != nil {
		return errors.Is(err, kv.ErrUnreachable) && o.reuniting()
	}
	_ = o.ring.Notify(n.Self.ID, incumbent) // fails only if the node is giving up its position
	return true
}

// HearBack handles the news that the server at addr is reachable again. It starts an election at once for each virtual
// node whose last election failed.
func (o *Owner) HearBack(addr string) {
	o.rejoin(addr)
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

// misses reports whether the node's last election had no quorum, and the server at addr was among the missing replicas.
func (n *Node) misses(addr string) bool {
	last := n.attempt.Load()
	return last != nil && slices.ContainsFunc(closedIn(last.err), func(noQuorum *kv.ClosedError) bool {
		return slices.ContainsFunc(noQuorum.Missed, func(m kv.Member) bool { return m.Addr == addr })
	})
}

// reuniting reports whether a missing replica has just become reachable again, which suggests that other servers are
// about to return too.
func (o *Owner) reuniting() bool {
	at := o.reunion.Load()
	return at != nil && o.Steady().Sub(*at) < o.Config.RingTimeout/2
}
