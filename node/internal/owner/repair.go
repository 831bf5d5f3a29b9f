package owner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/contract/lateness"
	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/internal/overlay"
	"github.com/chordkv/chord/node/internal/reconcile"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// Repair keeps the replicas of a virtual node's key range in sync, and moves the range to the replica set that the ring
// prescribes. It runs soon after the ring or the owner changes, and every Config.RepairInterval. Without it, a replica
// that has missed writes, or has failed for good, would leave keys with too few copies (mutant RepairNever).
//
// A server repairs at most Config.RepairArcs virtual nodes at a time, and pauses after each batch of records if it
// delays clients (Env.Rest). Peer-to-peer rings have no such limit; see repair_concurrent.go.

// repairAfter schedules a repair to run after d, unless one is already scheduled to run earlier.
func (n *Node) repairAfter(d time.Duration) { n.owner.After(&n.nextRepair, d, n.repair) }

// repair starts a repair of the node's key range, or queues it if too many repairs are running.
func (n *Node) repair(ctx context.Context) {
	if !n.Repairing.CompareAndSwap(false, true) {
		n.repairAfter(n.owner.Config.SettleDelay)
		return
	}
	admitted := n.owner.repairs.begin(n, n.owner.repairLimit())
	if admitted {
		n.repairNow(ctx)
	}
}

// repairNow repairs the node's key range, schedules its next repair, and then starts the next queued repair.
func (n *Node) repairNow(ctx context.Context) {
	renewed := false
	defer func() {
		n.Repairing.Store(false)
		if renewed {
			n.repairAfter(0) // Check that all replicas are in sync under the new ballot.
		}
		if next := n.owner.repairs.end(); next != nil {
			n.owner.Runtime.Go(func() { next.repairNow(ctx) })
		}
	}()
	snap := n.Snap.Load()
	if ctx.Err() != nil || !snap.Serving || n.Yields() {
		return
	}
	began := n.owner.Steady()
	then := n.state(snap)
	doubts := n.syncStatus.doubts.Load()
	wasSettled, wasHeld := n.Settled()
	n.repairOutgoing(ctx, snap.Arc)
	left, err := n.maintainGroup(ctx, snap, then)
	renewed = errors.Is(err, errRenewed)
	if renewed {
		return
	}
	if len(n.owner.Ranges.Unowned(n, snap.Arc)) > 0 {
		n.electAfter(0)
		err = cmp.Or(err, error(ErrElecting))
	}
	if err != nil {
		n.repairAfter(2*n.owner.Config.SettleDelay + lateness.SevereGrace(n.owner.Lateness))
		return
	}
	next := n.owner.Config.RepairInterval
	if n.owner.Ranges.within(n, snap.Arc) {
		n.syncStatus.settled.Store(doubts)
	} else if n.Doubts() {
		// The node still owns keys that the ring has assigned elsewhere, and this repair has skipped them. The write that
		// caused the call of Doubt may be among those keys, so Doubts stays true until their new owner is elected.
		next = min(next, 10*n.owner.Config.SettleDelay)
	}
	if left > 0 { // A replica is down. Check often, so that it catches up soon after it returns.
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
		events.Held(n.Self, snap.Arc, left)
	case left == 0 && (!wasSettled || wasHeld) && events.Settled != nil:
		events.Settled(n.Self, snap.Arc, snap.Group, n.owner.Steady().Sub(began))
	}
}

// Doubt records that a write has ended although a majority of the replicas may lack its record. The owner's store may
// then show a value that the next election would not find, so reads must not rely on that store alone until a repair
// has synchronized the replicas (mutant UnknownForgotten). If the write's outcome is unknown, Doubt schedules that
// repair soon.
func (n *Node) Doubt(unknown bool) {
	if mutant.UnknownForgotten.On() {
		return
	}
	n.syncStatus.doubts.Add(1)
	if unknown {
		n.repairAfter(n.owner.Config.SettleDelay)
	}
}

// Doubts reports whether Doubt has been called since the start of the last repair that completed.
func (n *Node) Doubts() bool { return n.syncStatus.doubts.Load() != n.syncStatus.settled.Load() }

// DoubtCount returns how often Doubt has been called.
func (n *Node) DoubtCount() uint32 { return n.syncStatus.doubts.Load() }

// maintainGroup performs one repair of the node's ranges. It synchronizes every replica with this server, completes any
// unfinished change of a replica set, and then starts the next change if the ring wants a different set. If a replica
// is down, left is how much longer it may stay in its set. The argument of type state describes the conditions under
// which the repair began.
func (n *Node) maintainGroup(ctx context.Context, snap *overlay.Snapshot, then state) (left time.Duration, err error) {
	o := n.owner
	if mutant.RepairNever.On() {
		return 0, nil
	}
	owned := o.Ranges.of(n, snap.Arc)
	progress := &reconcile.Progress{Began: o.Steady()}
	if n.progress.CompareAndSwap(nil, progress) { // This fails if Process.Repair is running at the same time.
		defer n.progress.Store(nil)
	}
	grace := o.grace()
	// awaited is the remaining grace period of a replica that is down. During that time, a change of the replica set
	// stays unfinished, because that replica may lack records that the old set has.
	var awaited time.Duration
	var errs []error
	// stuck is the error of a replica that is damaged, or is leaving and has no space for the records that it lacks.
	// That error must not block the change that removes a replica.
	var stuck error
	var moved []kv.Member // with their old addresses
	var blocking *obstacle
	n.syncReplicas(ctx, owned, progress, func(rng *Range, m kv.Member, err error) {
		gone := kv.Dead(err) || errors.Is(err, kv.ErrAnother)
		if err != nil && !gone {
			blocking = &obstacle{cmp.Or(o.AtFault(err), m.Addr), err}
		}
		if !slices.Contains(rng.Group, m) {
			moved = append(moved, rng.Group[slices.IndexFunc(rng.Group, m.Is)])
		}
		if errors.Is(err, kv.ErrStoreFull) {
			leaving := o.isLeaving(ctx, m)
			if leaving {
				stuck = err
				return
			}
		}
		if errors.Is(err, kv.ErrCorrupt) && !o.replica.Damaged(rng.Arc) {
			stuck = err
			return
		}
		if errors.Is(err, errOutdated) { // The replica does not count toward a quorum. Retry the repair.
			n.noteAbsent(m, true, o.Steady())
			errs = append(errs, err)
			return
		}
		since := o.Steady()
		if errors.Is(err, kv.ErrAnother) {
			neverReturns := rng.replaced(ctx, m)
			if neverReturns {
				since = time.Time{} // Skip the grace period.
			}
		}
		n.noteAbsent(m, gone, since)
		if gone {
			o.watchTombstones()
			awaited = max(awaited, grace-n.absent(m, o.Steady()))
		} else {
			errs = append(errs, err)
		}
	})
	n.obstacle.Store(blocking)
	quorumLost := n.markNoQuorum(owned, moved...)
	if quorumLost {
		return 0, ErrElecting
	}
	// Wait for a pending election, unless it lacks a quorum. Such an outage may last a long time, and must not block
	// changes to the replica sets of the node's other ranges.
	if len(o.Ranges.Unowned(n, snap.Arc)) > 0 && len(n.ClosedArcs()) == 0 {
		return 0, ErrElecting
	}
	// A change of the replica set must be complete before the next one begins.
	unfinished := false
	for _, rng := range owned {
		for _, promise := range o.replica.Promises.Within(rng.Arc) {
			unfinished = unfinished || !promise.Over()
			allInSync := awaited == 0 && stuck == nil && errors.Join(errs...) == nil
			if promise.Settled == rng.Ballot && allInSync {
				o.conclude(ctx, promise)
			}
		}
	}
	if unfinished {
		errs = append(errs, stuck)
	}
	if err := errors.Join(errs...); err != nil {
		return 0, err
	}
	n.obstacle.Store(nil)
	n.recordSyncedEarly(ctx, owned)
	targets := make([][]kv.Member, len(owned))
	for i, rng := range owned {
		var rest time.Duration
		if targets[i], rest, err = n.target(ctx, snap, n.located(rng.Group)); err != nil {
			return 0, err
		}
		if left == 0 || (rest > 0 && rest < left) {
			left = rest
		}
	}
	if unfinished && awaited > 0 {
		return awaited, nil
	}
	if n.state(n.Snap.Load()) != then { // The ring or the ballot has changed, so the targets are obsolete.
		return 0, ErrElecting
	}
	err = n.regroup(ctx, snap, owned, targets, func(rng *Range, m kv.Member) (*feed, error) {
		return n.fillLearner(ctx, rng, m, progress, nil)
	})
	return left, cmp.Or(err, stuck)
}

// markNoQuorum marks the ranges in which no majority of the replicas is up, and reports whether there are any. A marked
// range still serves operations at consistency level one. For all other operations, it is unavailable until enough
// replicas return for an election. A replica that has moved does not count at its old address.
func (n *Node) markNoQuorum(owned []*Range, moved ...kv.Member) (some bool) {
	now := n.owner.Steady()
	for _, rng := range owned {
		if !kv.Most(rng.Group, func(m kv.Member) bool { return n.absent(m, now) == 0 && !slices.Contains(moved, m) }) {
			short := *rng
			short.lacksQuorum = true
			some = true
			n.owner.Ranges.take(&n.owner.replica.Promises, &short)
		}
	}
	return some
}

// Repair implements Process.Repair. It immediately synchronizes the replicas of the keys in the given range that this
// server owns.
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

// repairWithin synchronizes the replicas in those parts of the node's ranges that overlap the given key range. It
// returns the number of such parts.
func (n *Node) repairWithin(ctx context.Context, within ring.Arc, report func(kv.Repaired)) (parts int, err error) {
	snap := n.Snap.Load()
	if !snap.Serving {
		return 0, nil
	}
	progress := &reconcile.Progress{Began: n.owner.Steady()}
	if n.progress.CompareAndSwap(nil, progress) {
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
	for _, rng := range n.owner.Ranges.of(n, snap.Arc) {
		for _, part := range rng.Arc.Overlap(within) {
			parts++
			one := *rng
			one.Arc = part
			group := n.findMoved(ctx, snap, rng.Group)
			for _, m := range group[1:] {
				errs = append(errs, n.syncReplica(ctx, &one, m, progress, count))
			}
			// If the owner has received records from one replica, the replicas that it compared earlier may lack them.
			for i := 1; i < len(group) && received > 0; i++ {
				errs = append(errs, n.syncReplica(ctx, &one, group[i], progress, report))
			}
		}
	}
	return parts, errors.Join(errs...)
}

// findMoved returns a replica set with the current addresses of its members. The set keeps the old address of a server
// that has moved until an election succeeds, and an operator is likely to run a repair when something prevents that.
func (n *Node) findMoved(ctx context.Context, snap *overlay.Snapshot, group []kv.Member) []kv.Member {
	found, last := slices.Clone(group), n.located(group)
	for i, m := range group {
		inPlace := last[i] == m && slices.ContainsFunc(snap.Group, kv.At(m.Addr)) && n.absent(m, n.owner.Steady()) == 0
		if inPlace {
			continue
		}
		for _, r := range append([]ring.Ref{kv.RefOf(last[i])}, snap.Group...) {
			if r.Addr == m.Addr {
				continue
			}
			moved := m
			moved.Addr = r.Addr
			if _, err := n.owner.replica.CallProbe(ctx, moved); err == nil { // Any other server responds with kv.ErrAnother.
				found[i] = moved
				break
			}
		}
	}
	return found
}
