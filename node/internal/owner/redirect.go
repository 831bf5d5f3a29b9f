package owner

import (
	"cmp"
	"slices"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// ErrElecting is the answer to a request while the owner of its key is being elected.
var ErrElecting = &kv.SupersededError{}

// WhyUnowned returns why no node of this process can serve the keys at a place: the ring gives the place to another
// process, another process owns it still, a node here is about to be elected, or cannot be.
func (o *Owner) WhyUnowned(id ring.ID) error {
	n := o.nearestNode(id)
	if n == nil {
		return kv.ErrNotReady
	}
	s := n.Snap.Load()
	if !s.Serving { // the node is joining: its neighbors know it already, and its successor serves until it does
		return &kv.NotOwnerError{Hint: cmp.Or(o.ownerByPromise(id), kv.FirstSuccessor(s.View))}
	}
	if !s.Arc.Contains(id) || n.Yields() {
		hint := cmp.Or(o.ownerByPromise(id), o.ring.Hint(id))
		if hint.IsZero() && !s.Arc.Contains(id) { // the caller's successor list skips nodes, and the predecessor is one
			hint = s.View.Pred
		}
		return &kv.NotOwnerError{Hint: hint}
	}
	now := n.attempt.Load()
	if now == nil {
		return ErrElecting
	}
	for _, d := range now.owners {
		if d.Arc.Contains(id) && !o.Suspected(kv.RefOf(d.Group[0])) {
			return &kv.NotOwnerError{Hint: ring.Ref{ID: d.Settled.Owner, Addr: d.Group[0].Addr}}
		}
	}
	return n.closedAt(id)
}

// nearestNode returns the first node of this process, clockwise from a place, that other processes may take for the
// owner of the place; nil if there is none. It has joined, or is joining and has its successor at another process.
func (o *Owner) nearestNode(id ring.ID) *Node {
	i, _ := slices.BinarySearchFunc(o.Nodes, id, func(n *Node, id ring.ID) int { return n.Self.ID.Compare(id) })
	for k := range o.Nodes {
		n := o.Nodes[(i+k)%len(o.Nodes)]
		s := n.Snap.Load()
		if s.Serving {
			return n
		}
		linked := s.View.Pred != n.Self && kv.FirstSuccessor(s.View).Addr != o.Address
		if linked {
			return n
		}
	}
	return nil
}

// ownerByPromise returns the owner of a place by the promise that this process has as a member; zero if it is no member,
// owns the place itself, or suspects the owner. The node to which the ring gives the place may not be elected yet,
// and have sent the caller here.
func (o *Owner) ownerByPromise(id ring.ID) ring.Ref {
	if o.replica.Store == nil {
		return ring.Ref{}
	}
	self := o.replica.Self()
	d := o.replica.Promises.At(id)
	if !kv.Has(d.Group, self) || d.Group[0].Is(self) || o.Suspected(kv.RefOf(d.Group[0])) {
		return ring.Ref{}
	}
	return ring.Ref{ID: d.Settled.Owner, Addr: d.Group[0].Addr}
}

// incumbents returns the promises by which other processes own the spans of the election, but for owners that have
// failed to answer.
func (c *Election) incumbents() (owners []kv.Promise) {
	for _, q := range c.Spans {
		d := q.newest
		failed := func(v *Voter) bool { return v.err != nil && v.Is(d.Group[0]) }
		if len(d.Group) > 0 && !d.Group[0].Is(c.Node.owner.replica.Self()) && !slices.ContainsFunc(c.Voters, failed) {
			d.Arc = q.Arc
			owners = append(owners, d)
		}
	}
	return owners
}

// redirectTo has requests for the arc sent on to its present owners until the node is elected.
func (n *Node) redirectTo(owners []kv.Promise) {
	if len(owners) == 0 && n.attempt.Load() == nil {
		return
	}
	now := n.currentAttempt()
	now.owners = owners
	n.attempt.Store(&now)
	n.owner.Ranges.wakeWaiters()
}

// stopRedirecting has requests for the arc wait at this node, because the present owner has just given it up.
func (n *Node) stopRedirecting() {
	now := n.currentAttempt()
	now.owners = nil
	now.closed = n.owner.Steady()
	n.attempt.Store(&now)
}
