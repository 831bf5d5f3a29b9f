package overlay

import (
	"context"
	"slices"
	"time"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/ring/peertable"
)

// Gossip is only a hint. When gossip reports a server as dead or alive, this server calls that server, and only the
// result of the RPC changes a successor list or predecessor. Gossip that is wrong, late or forged therefore costs an
// RPC, but cannot damage the ring. The ring is also correct without any gossip.

// HearDead handles a gossip report that the server with the given nodes has failed. If no local node depends on one of
// those nodes, HearDead just removes them from the routing and finger tables. Otherwise it first verifies the report with
// an RPC, and then also repairs the successor lists.
func (o *Overlay) HearDead(ctx context.Context, nodes []ring.Ref) {
	if len(nodes) == 0 {
		return
	}
	o.Contacts.setFailed(nodes[0].Addr, true)
	held, verify := o.firstInUse(nodes)
	verify = verify && held.Addr != o.Address && o.Ready()
	if verify {
		if _, err := o.CallNeighbors(ctx, held); !kv.Dead(err) {
			return
		}
	}
	o.Contacts.removeFromRoster(nodes)
	if nodes[0].Addr == o.Address {
		return
	}
	for _, n := range o.Nodes {
		for _, r := range nodes {
			n.dropFinger(r)
		}
		if succs := n.Snap.Load().View.Succs; verify && len(succs) > 0 && slices.Contains(nodes, succs[0]) {
			n.stabilize(ctx)
		}
	}
}

// HearStopped handles a gossip report that a server has shut down. The ring treats that like a failure.
func (o *Overlay) HearStopped(ctx context.Context, nodes []ring.Ref) { o.HearDead(ctx, nodes) }

// HearLeft handles a gossip report that a server has left the ring. The ring treats that like a failure.
func (o *Overlay) HearLeft(ctx context.Context, nodes []ring.Ref) { o.HearDead(ctx, nodes) }

// HearLost handles a broken connection to the server at addr, which may have crashed. It does not block.
func (o *Overlay) HearLost(addr string) {
	if o.Ready() {
		o.recheck(addr)
	}
}

// firstInUse returns one of the given nodes that is a predecessor, successor or finger of a local node.
//
// With a complete routing table, only the predecessors and the replicas count. Otherwise a failure would make more than
// a hundred servers connect. The other successors are corrected by their own predecessors, and a finger costs nothing to
// replace.
func (o *Overlay) firstInUse(nodes []ring.Ref) (ring.Ref, bool) {
	all := !o.Contacts.rosterComplete()
	for _, n := range o.Nodes {
		s, fingers := n.Snap.Load(), n.Fingers()
		for _, r := range nodes {
			near := s.View.Pred == r || kv.FirstSuccessor(s.View) == r || slices.Contains(s.Group, r)
			if near || all && (slices.Contains(s.View.Succs, r) || slices.Contains(fingers, r)) {
				return r, true
			}
		}
	}
	return ring.Ref{}, false
}

// rosterCapacity returns the number of nodes that the routing table may hold: enough for Config.RoutingPeers servers
// with as many nodes as this one, plus an eighth. The extra space is for dead nodes, because gossip reports a failure a
// few seconds later than it reports the replacement server.
func (o *Overlay) rosterCapacity() int {
	wanted := o.Config.RoutingPeers * len(o.Nodes)
	return wanted + wanted/8
}

// HearAlive handles a gossip report that the server with the given nodes is alive. It remembers the address for
// healing, and adds the nodes to the routing table if there is room.
//
// One of the nodes may be closer to a local node than its current predecessor or successor is. Then either the server
// was wrongly suspected, or it is in a separate ring of the same cluster. The local node adopts the closer node if it
// responds, which merges the rings. HearAlive blocks during the RPCs for adopting a successor.
func (o *Overlay) HearAlive(ctx context.Context, nodes []ring.Ref) {
	if len(nodes) == 0 || nodes[0].Addr == o.Address {
		return
	}
	o.Contacts.rememberAddr(nodes[0].Addr, o.Address)
	o.Contacts.setFailed(nodes[0].Addr, false)
	o.Contacts.addToRoster(nodes, o.rosterCapacity())
	if !o.Ready() {
		return // the local nodes have no neighbors to compare with yet
	}
	for _, n := range o.Nodes {
		pred, succ := n.closerNeighbors(nodes)
		if !pred.IsZero() || !succ.IsZero() {
			o.Suspects.Drop(nodes[0].Addr) // no RPC would be sent to a suspected server
		}
		if !pred.IsZero() {
			_ = o.Notify(n.Self.ID, pred) // on behalf of pred; fails only if n is giving up its position
		}
		if !succ.IsZero() {
			n.adopt(ctx, succ)
		}
	}
}

// HearRoundTrip records a round-trip time that gossip has measured to the server at addr. The last argument is that
// server's network coordinate, or zero.
func (o *Overlay) HearRoundTrip(addr string, rtt time.Duration, at kv.Coordinate) {
	o.RoundTrips.Glimpse(addr, rtt)
	if !at.IsZero() {
		o.Contacts.move(rtt, at, peertable.Hash(o.Address)^peertable.Hash(addr))
		o.coordinates.setReported(kv.NewSighting(addr, at))
	}
}

// closerNeighbors returns the best predecessor and the best successor for n among the given nodes. Each result is zero
// unless it is closer than n's current neighbor.
func (n *Node) closerNeighbors(nodes []ring.Ref) (pred, succ ring.Ref) {
	view := n.Snap.Load().View
	before, after := view.Pred.ID, n.Self.ID
	if len(view.Succs) > 0 {
		after = view.Succs[0].ID
	}
	for _, r := range nodes {
		if ring.Between(before, r.ID, n.Self.ID) {
			pred, before = r, r.ID
		}
		if ring.Between(n.Self.ID, r.ID, after) {
			succ, after = r, r.ID
		}
	}
	return pred, succ
}

// adopt makes closer the first successor of n, if it responds and lies between n and the current successor. It then
// stabilizes, so that the new successor is notified.
func (n *Node) adopt(ctx context.Context, closer ring.Ref) {
	v, err := n.overlay.CallNeighbors(ctx, closer)
	if err != nil {
		return
	}
	adopted := n.change(func(st *ring.State) bool { return st.AdoptSuccessor(v) })
	if adopted {
		n.stabilize(ctx)
	}
}
