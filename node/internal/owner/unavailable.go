package owner

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// errorsAt returns the parts of an election's error that concern a place: it leaves out those about other arcs.
func errorsAt(err error, id ring.ID) (rest []error) {
	var closed *kv.ClosedError
	if err == nil || !errors.As(err, &closed) {
		return []error{err}
	}
	if err == error(closed) {
		return slices.DeleteFunc([]error{err}, func(error) bool { return !closed.Arc.Contains(id) })
	}
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		for _, one := range joined.Unwrap() {
			rest = append(rest, errorsAt(one, id)...)
		}
	}
	return rest
}

// closedAt returns why the node does not own a place in its arc: the place is closed, or else the node is about to be
// elected.
func (n *Node) closedAt(id ring.ID) error {
	why := errors.Join(errorsAt(n.closed(), id)...)
	if closed := closedIn(why); len(closed) > 0 {
		return n.withReopenTime(closed[0])
	}
	return cmp.Or(why, error(ErrElecting))
}

// withReopenTime adds to an error how soon absent members are given up (Config.ForgetDead), which opens the arc.
func (n *Node) withReopenTime(e *kv.ClosedError) error {
	last := n.attempt.Load()
	if n.owner.Config.ForgetDead == 0 || last == nil {
		return e
	}
	with := *e
	with.Opens = max(n.owner.Config.ForgetDead-n.owner.Steady().Sub(last.closed), time.Second)
	return &with
}

// closedIn returns the ClosedErrors in an error, but for arcs in which another proposer has a newer ballot.
func closedIn(err error) (all []*kv.ClosedError) {
	if closed, ok := err.(*kv.ClosedError); ok && !errors.Is(closed.Err, kv.ErrSuperseded) {
		return []*kv.ClosedError{closed}
	}
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		for _, one := range joined.Unwrap() {
			all = append(all, closedIn(one)...)
		}
	}
	return all
}

// closed returns why the node cannot own its arc, or a part of it, if that has lasted for longer than a call may
// take.
func (n *Node) closed() error {
	now := n.attempt.Load()
	if now == nil || now.err == nil || n.owner.Steady().Sub(now.closed) < n.owner.Config.RingTimeout {
		return nil
	}
	return now.err
}

// servedBy notes that other processes own parts of the arc, of which most members are there: these parts are closed no
// more, however long the election takes that is under way.
func (n *Node) servedBy(owners []kv.Promise) {
	last := n.attempt.Load()
	if last == nil || len(owners) == 0 {
		return
	}
	now := *last
	now.err = nil
	for _, e := range closedIn(last.err) {
		left := []ring.Arc{e.Arc}
		for _, d := range owners {
			left = outside(left, d.Arc)
		}
		for _, arc := range left {
			part := *e
			part.Arc = arc
			now.err = errors.Join(now.err, &part)
		}
	}
	n.attempt.Store(&now)
}

// ClosedArcs returns the parts of the node's arc that have no owner, because too few members answer.
func (n *Node) ClosedArcs() []*kv.ClosedError { return closedIn(n.closed()) }
