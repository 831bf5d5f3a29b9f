package owner

import (
	"cmp"
	"slices"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// This file decides how a server responds to a request for a key that it does not own. The ring and the elections can
// briefly disagree about the owner. A request is then redirected to the last elected owner for as long as that owner is
// serving, and otherwise waits for the election.

// ErrElecting is the error for a request whose key is waiting for an election. The caller should retry.
var ErrElecting = &kv.SupersededError{}

// WhyUnowned returns why this server cannot serve the key at a ring position:
//
//   - a kv.NotOwnerError, if the ring assigns the key to another server or another server still owns it
//   - ErrElecting, if a virtual node of this server is about to be elected
//   - the error of the last election, usually a kv.ClosedError, if elections have been failing for some time
//   - kv.ErrNotReady, if no virtual node of this server is in the ring
func (o *Owner) WhyUnowned(id ring.ID) error { return o.whyUnowned(id, true) }

// WhyUnownedWithoutHint is WhyUnowned for a caller that redirects nobody. The hint can cost a search of the finger tables.
func (o *Owner) WhyUnownedWithoutHint(id ring.ID) error { return o.whyUnowned(id, false) }

var errNoHint = &kv.NotOwnerError{}

func (o *Owner) whyUnowned(id ring.ID, withHint bool) error {
	n := o.nearestNode(id)
	if n == nil {
		return kv.ErrNotReady
	}
	snap := n.Snap.Load()
	// The node is joining. Its neighbors already know it, but its successor serves the keys until the join is complete.
	if !snap.Serving {
		return &kv.NotOwnerError{Hint: cmp.Or(o.ownerByPromise(id), kv.FirstSuccessor(snap.View))}
	}
	if !snap.Arc.Contains(id) || n.Yields() {
		if !withHint {
			return errNoHint
		}
		hint := cmp.Or(o.ownerByPromise(id), o.ring.Hint(id))
		// The caller's successor list has skipped some nodes, and the predecessor is one of them.
		if hint.IsZero() && !snap.Arc.Contains(id) {
			hint = snap.View.Pred
		}
		return &kv.NotOwnerError{Hint: hint}
	}
	if incumbent := n.incumbent(id); !incumbent.IsZero() {
		return &kv.NotOwnerError{Hint: incumbent}
	}
	return n.closedAt(id)
}

// Incumbent returns the owner that serves a ring position until a virtual node of this server is elected, or zero.
func (o *Owner) Incumbent(id ring.ID) ring.Ref {
	if n := o.nearestNode(id); n != nil {
		return n.incumbent(id)
	}
	return ring.Ref{}
}

func (n *Node) incumbent(id ring.ID) ring.Ref {
	if current := n.attempt.Load(); current != nil {
		for _, promise := range current.owners {
			if promise.Arc.Contains(id) && !n.owner.Suspected(kv.RefOf(promise.Group[0])) {
				return ring.Ref{ID: promise.Settled.Owner, Addr: promise.Group[0].Addr}
			}
		}
	}
	return ring.Ref{}
}

// ElectedOwner returns the owner whose writes the local replica accepts at a ring position, or zero if that owner is
// not another live server. During a handover, which can take minutes, the ring names the candidate instead.
func (o *Owner) ElectedOwner(id ring.ID) ring.Ref {
	promise := o.replica.Promises.At(id)
	if len(promise.Group) == 0 || promise.Filled != promise.Promised {
		return ring.Ref{}
	}
	owner := ring.Ref{ID: promise.Settled.Owner, Addr: promise.Group[0].Addr}
	if owner.Addr == o.Address || o.Suspected(owner) {
		return ring.Ref{}
	}
	return owner
}

// nearestNode returns the first virtual node of this server, clockwise from a ring position, that other servers may
// consider the owner. Such a node has joined the ring, or is joining and has its successor on another server.
// nearestNode returns nil if there is none.
func (o *Owner) nearestNode(id ring.ID) *Node {
	i, _ := slices.BinarySearchFunc(o.Nodes, id, func(n *Node, id ring.ID) int { return n.Self.ID.Compare(id) })
	for k := range o.Nodes {
		n := o.Nodes[(i+k)%len(o.Nodes)]
		snap := n.Snap.Load()
		if snap.Serving {
			return n
		}
		linked := snap.View.Pred != n.Self && kv.FirstSuccessor(snap.View).Addr != o.Address
		if linked {
			return n
		}
	}
	return nil
}

// ownerByPromise returns the owner of a ring position according to the local replica's promise. That is a better hint
// than the ring's, because the node that the ring names may not be elected yet, and may have redirected the caller
// here. The result is zero if this server is not a replica, is the owner itself, or suspects that the owner is down.
func (o *Owner) ownerByPromise(id ring.ID) ring.Ref {
	if o.replica.Store == nil {
		return ring.Ref{}
	}
	self := o.replica.Self()
	promise := o.replica.Promises.At(id)
	if !kv.Has(promise.Group, self) || promise.Group[0].Is(self) || o.Suspected(kv.RefOf(promise.Group[0])) {
		return ring.Ref{}
	}
	return ring.Ref{ID: promise.Settled.Owner, Addr: promise.Group[0].Addr}
}

// incumbents returns the newest promise of each span that another server owns. It omits owners whose last RPC has
// failed, or whose records are damaged.
func (e *Election) incumbents() (owners []kv.Promise) {
	for _, span := range e.Spans {
		promise := span.newest
		failed := func(v *Voter) bool { return v.err != nil && v.Is(promise.Group[0]) }
		ownedElsewhere := len(promise.Group) > 0 && !promise.Group[0].Is(e.Node.owner.replica.Self())
		if ownedElsewhere && !slices.ContainsFunc(e.Voters, failed) && !e.reportsDamage(span, promise.Group[0]) {
			promise.Arc = span.Arc
			owners = append(owners, promise)
		}
	}
	return owners
}

// redirectTo redirects requests for the node's keys to their current owners until the node is elected.
func (n *Node) redirectTo(owners []kv.Promise) {
	if len(owners) == 0 && n.attempt.Load() == nil {
		return
	}
	current := n.currentAttempt()
	current.owners = owners
	n.attempt.Store(&current)
	n.owner.Ranges.wakeWaiters()
}

// stopRedirecting makes requests for the node's keys wait at this server, because the previous owner has just promised
// the new ballot and no longer serves them.
func (n *Node) stopRedirecting() {
	current := n.currentAttempt()
	current.owners = nil
	current.closed = n.owner.Steady()
	n.deposed.Store(&current.closed)
	n.attempt.Store(&current)
}
