package overlay

import (
	"context"
	"slices"
	"time"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/ring/peertable"
)

// Hearsay is what other processes say about who is alive, by gossip for instance. It is a hint, never believed: this
// process calls the one that is said to be dead or alive, and only the outcome of that call changes the ring. So
// hearsay that is wrong, late or forged costs a call, and the ring is as correct without any. A lookup first asks
// the node that would own the identifier if all hearsay were true, and else goes by successor lists and fingers.

// HearDead is Process.HearDead.
func (o *Overlay) HearDead(ctx context.Context, nodes []ring.Ref) {
	if len(nodes) == 0 {
		return
	}
	held, ok := o.firstInUse(nodes)
	if !ok || held.Addr == o.Address || !o.Ready() {
		o.Contacts.removeFromRoster(nodes)
		return
	}
	if _, err := o.CallNeighbors(ctx, held); !kv.Dead(err) {
		return
	}
	o.Contacts.removeFromRoster(nodes)
	for _, n := range o.Nodes {
		for _, r := range nodes {
			n.dropFinger(r)
		}
		if succs := n.Snap.Load().View.Succs; len(succs) > 0 && slices.Contains(nodes, succs[0]) {
			n.stabilize(ctx)
		}
	}
}

// HearStopped is Process.HearStopped.
func (o *Overlay) HearStopped(ctx context.Context, nodes []ring.Ref) { o.HearDead(ctx, nodes) }

// HearLeft is Process.HearLeft.
func (o *Overlay) HearLeft(ctx context.Context, nodes []ring.Ref) { o.HearDead(ctx, nodes) }

// HearLost is Process.HearLost.
func (o *Overlay) HearLost(addr string) {
	if o.Ready() {
		o.recheck(addr)
	}
}

// firstInUse returns the first of the given nodes that is a neighbor or finger of an own node.
func (o *Overlay) firstInUse(nodes []ring.Ref) (ring.Ref, bool) {
	for _, n := range o.Nodes {
		view, fingers := n.Snap.Load().View, n.Fingers()
		for _, r := range nodes {
			if view.Pred == r || slices.Contains(view.Succs, r) || slices.Contains(fingers, r) {
				return r, true
			}
		}
	}
	return ring.Ref{}, false
}

// rosterCapacity is how many nodes the roster may have: those of Config.RoutingPeers processes, and an eighth more for
// dead nodes, because a death is heard of some seconds later than the process that replaces the dead one.
func (o *Overlay) rosterCapacity() int {
	wanted := o.Config.RoutingPeers * len(o.Nodes)
	return wanted + wanted/8
}

// HearAlive takes in that the process that hosts the given nodes, all at one address, is said to be alive. It
// remembers the address, for healing, and the nodes, for lookups, as long as Config.RoutingPeers has room. If one of
// these nodes would be a closer neighbor of an own node, it is called, and adopted if it answers: either it was
// suspected wrongly, or it belongs to another ring of the same cluster, and the two rings merge. HearAlive blocks
// for two calls for each own node that may get a closer neighbor.
func (o *Overlay) HearAlive(ctx context.Context, nodes []ring.Ref) {
	if len(nodes) == 0 || nodes[0].Addr == o.Address {
		return
	}
	o.Contacts.rememberAddr(nodes[0].Addr, o.Address)
	o.Contacts.addToRoster(nodes, o.rosterCapacity())
	if !o.Ready() {
		return // the own nodes have no places yet to compare with
	}
	for _, n := range o.Nodes {
		pred, succ := n.closerNeighbors(nodes)
		if !pred.IsZero() || !succ.IsZero() {
			o.Suspects.Drop(nodes[0].Addr) // a suspected process would not be called
		}
		if !pred.IsZero() {
			_ = o.Notify(n.Self.ID, pred) // as pred itself would; it fails only if the own node gives up its place
		}
		if !succ.IsZero() {
			n.adopt(ctx, succ)
		}
	}
}

// HearRoundTrip is Process.HearRoundTrip.
func (o *Overlay) HearRoundTrip(addr string, rtt time.Duration, at kv.Coordinate) {
	o.RoundTrips.Glimpse(addr, rtt)
	if !at.IsZero() {
		o.Contacts.move(rtt, at, peertable.Hash(o.Address)^peertable.Hash(addr))
		o.coordinates.setReported(kv.NewSighting(addr, at))
	}
}

// closerNeighbors returns which of the given nodes are closer neighbors of n than its present predecessor and
// successor; zero where there is none.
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

// adopt makes the node closer the first successor of n if it answers and lies between n and the present one, as
// adoptCloser does with the successor's predecessor.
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
