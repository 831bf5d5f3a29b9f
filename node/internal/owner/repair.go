package owner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/internal/overlay"
	"github.com/chordkv/chord/node/internal/reconcile"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// Repair is how the owner of an arc keeps its copies complete: soon after the arc or the group that the ring wants
// has changed, and now and then. The owner makes the records of the members equal to its own, gives them to the
// processes that the ring wants as members, and then has itself elected anew, with the group that the ring wants. A
// process repairs Config.RepairArcs of its arcs at a time, and rests after each batch of records (Env.Rest).

// repairAfter makes the next repair of the node's arc happen after d at the latest.
func (n *Node) repairAfter(d time.Duration) { n.owner.After(&n.nextRepair, d, n.repair) }

// repair waits for its turn and repairs the arc.
func (n *Node) repair(ctx context.Context) {
	if !n.Repairing.CompareAndSwap(false, true) {
		n.repairAfter(n.owner.Config.SettleDelay)
		return
	}
	admitted := n.owner.repairs.begin(n, n.owner.Config.RepairArcs)
	if admitted {
		n.repairNow(ctx)
	}
}

// repairNow repairs the arc, and then lets the next node that waits begin.
func (n *Node) repairNow(ctx context.Context) {
	renewed := false
	defer func() {
		n.Repairing.Store(false)
		if renewed {
			n.repairAfter(0) // to see whether all members have the records
		}
		if next := n.owner.repairs.end(); next != nil {
			n.owner.Runtime.Go(func() { next.repairNow(ctx) })
		}
	}()
	s := n.Snap.Load()
	if ctx.Err() != nil || !s.Serving || n.Yields() {
		return
	}
	began := n.owner.Steady()
	then := n.state(s)
	doubts := n.syncStatus.doubts.Load()
	wasSettled, wasHeld := n.Settled()
	left, err := n.maintainGroup(ctx, s, then, nil)
	renewed = errors.Is(err, errRenewed)
	if renewed {
		return
	}
	if len(n.owner.Ranges.Unowned(n, s.Arc)) > 0 {
		n.electAfter(0)
		err = cmp.Or(err, error(ErrElecting))
	}
	if err != nil {
		n.repairAfter(2 * n.owner.Config.SettleDelay)
		return
	}
	next := n.owner.Config.RepairInterval
	if n.owner.Ranges.within(n, s.Arc) {
		n.syncStatus.settled.Store(doubts)
	} else if n.Doubts() { // maybe about what the node owns until another one is elected
		next = min(next, 10*n.owner.Config.SettleDelay)
	}
	if left > 0 { // a member that comes back soon gets what it has missed
		next = min(next, left, 10*n.owner.Config.SettleDelay)
	}
	n.repairAfter(next)
	events := n.owner.Events
	unchanged := n.setSettled(then, left > 0)
	if !unchanged {
		return // The change that made this result obsolete has scheduled the next repair.
	}
	switch {
	case left > 0 && !wasHeld && events.Held != nil:
		events.Held(n.Self, s.Arc, left)
	case left == 0 && (!wasSettled || wasHeld) && events.Settled != nil:
		events.Settled(n.Self, s.Arc, s.Group, n.owner.Steady().Sub(began))
	}
}

// Doubt notes that a write of the node's has ended, and most members may lack its record. The next repair settles that,
// and comes soon if nobody knows the outcome of the write.
func (n *Node) Doubt(unknown bool) {
	if mutant.UnknownForgotten.On() {
		return
	}
	n.syncStatus.doubts.Add(1)
	if unknown {
		n.repairAfter(n.owner.Config.SettleDelay)
	}
}

// Doubts reports whether there may be such a record.
func (n *Node) Doubts() bool { return n.syncStatus.doubts.Load() != n.syncStatus.settled.Load() }

// maintainGroup makes the records of all members of the arc's ranges equal to those of this process, and brings the
// groups closer to what the ring wants. left is for how long an absent member still keeps its place in a group.
func (n *Node) maintainGroup(ctx context.Context, s *overlay.Snapshot, then state, report func(kv.Repaired)) (left time.Duration, err error) {
	o := n.owner
	if mutant.RepairNever.On() {
		return 0, nil
	}
	owned := o.Ranges.of(n, s.Arc)
	g := &reconcile.Progress{Began: o.Steady()}
	if n.progress.CompareAndSwap(nil, g) { // else Process.Repair runs at the same time, and has set it
		defer n.progress.Store(nil)
	}
	grace := o.grace()
	var awaited time.Duration // for how long absent members may still come back, and lack records that only the group before has
	var errs []error
	var full error // of a member that leaves, and has no room for what it lacks: the next group is without it
	for _, e := range owned {
		for _, m := range e.Group[1:] {
			err := n.syncReplica(ctx, e, m, g, report)
			if errors.Is(err, kv.ErrStoreFull) {
				leaving := o.isLeaving(ctx, m)
				if leaving {
					full = err
					continue
				}
			}
			if errors.Is(err, errOutdated) { // m does not count toward the quorum, and the repair must be retried
				n.noteAbsent(m, true, o.Steady())
				errs = append(errs, err)
				continue
			}
			gone := kv.Dead(err) || errors.Is(err, kv.ErrAnother)
			since := o.Steady()
			if errors.Is(err, kv.ErrAnother) {
				neverReturns := o.lostData(ctx, m)
				if neverReturns {
					since = time.Time{} // Skip the grace period.
				}
			}
			n.noteAbsent(m, gone, since)
			if gone {
				awaited = max(awaited, grace-n.absent(m, o.Steady()))
			} else {
				errs = append(errs, err)
			}
		}
	}
	// A part of the arc that is closed may be so for long, and the others get their groups without it.
	quorumLost := n.markNoQuorum(owned)
	if quorumLost {
		return 0, ErrElecting
	}
	if len(o.Ranges.Unowned(n, s.Arc)) > 0 && len(n.ClosedArcs()) == 0 {
		return 0, ErrElecting
	}
	unfinished := false // whether a change of the group is not over: it has to be before the next one
	for _, e := range owned {
		for _, d := range o.replica.Promises.Within(e.Arc) {
			unfinished = unfinished || !d.Over()
			allInSync := awaited == 0 && full == nil && errors.Join(errs...) == nil
			if d.Settled == e.Ballot && allInSync {
				o.conclude(ctx, d)
			}
		}
	}
	if unfinished {
		errs = append(errs, full)
	}
	if err := errors.Join(errs...); err != nil {
		return 0, err
	}
	n.recordSyncedEarly(ctx, owned)
	targets := make([][]kv.Member, len(owned))
	for i, e := range owned {
		var rest time.Duration
		if targets[i], rest, err = n.target(ctx, s, e.Group); err != nil {
			return 0, err
		}
		if left == 0 || (rest > 0 && rest < left) {
			left = rest
		}
	}
	if unfinished && awaited > 0 {
		return awaited, nil
	}
	if n.state(n.Snap.Load()) != then { // the arc, the group that the ring wants, or the owner has changed meanwhile
		return 0, ErrElecting
	}
	err = n.regroup(ctx, s, owned, targets, func(e *Range, m kv.Member) error { return n.copyRangeTo(ctx, e, m, g, report) })
	return left, cmp.Or(err, full)
}

// markNoQuorum gives up ranges that nobody can read or write by quorum, because most members are absent. They still serve
// operations of level one; for others they are closed until enough members are back for an election. It reports
// whether there are any.
func (n *Node) markNoQuorum(owned []*Range) (some bool) {
	now := n.owner.Steady()
	for _, e := range owned {
		if !kv.Most(e.Group, func(m kv.Member) bool { return n.absent(m, now) == 0 }) {
			short := *e
			short.lacksQuorum = true
			some = true
			n.owner.Ranges.take(&n.owner.replica.Promises, &short)
		}
	}
	return some
}

// Repair is Process.Repair: it repairs the own ranges within an arc at once.
func (o *Owner) Repair(ctx context.Context, within ring.Arc, report func(kv.Repaired)) error {
	if !o.Ready() {
		return fmt.Errorf("repair: %w", kv.ErrNotReady)
	}
	parts := 0
	var errs []error
	for _, n := range o.Nodes {
		compared, err := n.repairWithin(ctx, within, report)
		parts += compared
		errs = append(errs, err)
	}
	if parts == 0 {
		return fmt.Errorf("repair: %w: %s owns no keys in key range %v", kv.ErrInvalid, o.Address, within)
	}
	return errors.Join(errs...)
}

// repairWithin makes the records of all members equal in those parts of the node's ranges that lie within an arc, and
// returns how many parts there are.
func (n *Node) repairWithin(ctx context.Context, within ring.Arc, report func(kv.Repaired)) (parts int, err error) {
	s := n.Snap.Load()
	if !s.Serving {
		return 0, nil
	}
	g := &reconcile.Progress{Began: n.owner.Steady()}
	if n.progress.CompareAndSwap(nil, g) {
		defer n.progress.Store(nil)
	}
	received := 0
	count := func(r kv.Repaired) {
		received += r.Received
		if report != nil {
			report(r)
		}
	}
	var errs []error
	for _, e := range n.owner.Ranges.of(n, s.Arc) {
		for _, part := range e.Arc.Overlap(within) {
			parts++
			one := *e
			one.Arc = part
			for _, m := range e.Group[1:] {
				errs = append(errs, n.syncReplica(ctx, &one, m, g, count))
			}
			for i := 1; i < len(e.Group) && received > 0; i++ { // the first members may lack what the last one had
				errs = append(errs, n.syncReplica(ctx, &one, e.Group[i], g, report))
			}
		}
	}
	return parts, errors.Join(errs...)
}
