package owner

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/contract/arcset"
	"github.com/chordkv/chord/node/internal/reconcile"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// This file tracks which replicas are in sync, so that operators can be told (see lag_status.go), and so that a replica
// that has missed writes does not wait for the next routine repair. Safety does not depend on it, but the reply to
// WAIT does.
//
// Digests cannot show that a replica is in sync, because they always differ while writes are in flight. Instead, a
// replica is in sync once a comparison has completed, provided that it has stored every write since that comparison
// began.

// renewalTime is how long a replica that was in sync may need to follow its owner to a new ballot. Owners re-elect
// themselves routinely (see renewForPurge), and serve again as soon as a majority has the result. The slowest replica
// then rejects a few writes, which the repair after the election copies. That is not worth reporting.
const renewalTime = 10 * time.Second

// obstacle is the error of a current replica that keeps a repair from adding new replicas.
type obstacle struct {
	addr string
	err  error
}

// candidacy describes the latest election of a virtual node. It is immutable.
type candidacy struct {
	began   time.Time
	running bool
	had     []*Range // Election.had, while the election is running
}

// announce records that the election is running, until the returned function is called.
func (e *Election) announce() (end func()) {
	c := &candidacy{began: e.Node.owner.Steady(), running: true, had: e.had}
	e.Node.candidacy.Store(c)
	return func() { e.Node.candidacy.CompareAndSwap(c, &candidacy{began: c.began}) }
}

// resetLags discards what the node knows about the replicas of the ranges that it has won, except for the replicas that
// have been receiving this server's writes all along.
func (e *Election) resetLags(won []*Range) {
	for _, rng := range won {
		for _, m := range rng.Group[1:] {
			e.Node.lags.setFilled(m, rng.Arc, true) // until it rejects the new ballot
			unknown := []ring.Arc{rng.Arc}
			for _, old := range e.had {
				if old.Node == rng.Node && old.Acquired == rng.Acquired && kv.Has(old.Group, m) {
					unknown = arcset.Without(unknown, old.Arc)
				}
			}
			for _, arc := range unknown {
				e.Node.lags.reset(m.Addr, arc)
			}
		}
	}
}

// Missed records that replica m has failed to store some records of a range, or has not been sent them. It does not
// block.
func (n *Node) Missed(rng *Range, m kv.Member, records int, err error) {
	if m.Addr == n.owner.Address {
		return
	}
	n.owner.missed.add(rng, m, records)
	var excusedUntil time.Time
	wrongBallot := errors.Is(err, kv.ErrNotFilled) || errors.Is(err, kv.ErrSuperseded)
	if last := n.candidacy.Load(); last != nil && wrongBallot {
		excusedUntil = last.began.Add(renewalTime)
	}
	if errors.Is(err, kv.ErrNotFilled) {
		n.lags.setFilled(m, rng.Arc, false)
	}
	n.lags.miss(m, rng.Arc, excusedUntil)
	n.recheckSoon()
}

// InSync returns the other replicas that are up, and that have every write of the range except for those in flight.
// Unlike the reports for operators, it excuses no replica during a renewal.
func (rng *Range) InSync() (replicas []kv.Member) {
	for _, m := range rng.Group[1:] {
		if covers(rng.Node.lags.of(m).verified, rng.Arc) && !rng.Node.owner.Suspected(kv.RefOf(m)) {
			replicas = append(replicas, m)
		}
	}
	return replicas
}

// HearLost handles a broken connection to the server at addr. That server may restart with fewer records than it has
// acknowledged, so its replicas have to be compared again.
func (o *Owner) HearLost(addr string) {
	for _, n := range o.Nodes {
		known := n.lags.reset(addr, ring.FullArc())
		if known {
			n.recheckSoon()
		}
	}
}

func (n *Node) recheckSoon() {
	if n.nextRecheck.Load() == nil {
		n.owner.After(&n.nextRecheck, 2*n.owner.Config.SettleDelay, n.recheck)
	}
}

// recheck starts a repair if a replica that is not in sync responds, and repeats until all replicas are in sync. It
// asks first because a repair also compares the other replicas, which is too costly to repeat while a server is down.
func (n *Node) recheck(ctx context.Context) {
	var behind []kv.Member
	for _, rng := range n.owner.Ranges.of(n, ring.FullArc()) {
		for _, m := range rng.Group[1:] {
			if !covers(n.lags.of(m).verified, rng.Arc) && !kv.Has(behind, m) {
				behind = append(behind, m)
			}
		}
	}
	if len(behind) == 0 {
		return
	}
	defer n.recheckSoon()
	if n.Repairing.Load() {
		return
	}
	for _, m := range behind {
		_, running := n.owner.catchUps.at(m.Addr)
		if slices.ContainsFunc(running, func(t *transfer) bool { return t.node == n }) {
			continue
		}
		if _, err := n.owner.replica.CallProbe(ctx, m); err == nil {
			n.repairAfter(0)
			return
		}
	}
}

// push runs an owner's comparison with a current or future replica of a range, and records the outcome.
func (n *Node) push(ctx context.Context, rng *Range, r *reconcile.Comparison) error {
	member := kv.Has(rng.Group, r.Peer)
	if member && r.Direction == reconcile.GiveAll {
		n.Missed(rng, r.Peer, 0, kv.ErrNotFilled)
	}
	if r.Direction == reconcile.Level {
		n.lags.setFilled(r.Peer, rng.Arc, true)
	}
	before := n.lags.begin(r.Peer)
	r.Routine = member && covers(before.verified, rng.Arc)
	if r.Routine {
		return r.Perform(ctx, rng.Arc)
	}
	err := n.track(ctx, r, rng.Arc, r.Peer)
	if err == nil {
		n.lags.compared(before, rng.Arc, member)
	}
	return err
}

// pull runs a candidate's comparison, which copies records to this server.
func (e *Election) pull(ctx context.Context, r *reconcile.Comparison, arc ring.Arc) error {
	err := e.Node.track(ctx, r, arc, e.Node.owner.replica.Self())
	if err != nil || r.Received > 0 || r.Direction == reconcile.TakeAll { // TakeAll also deletes records
		e.keepsRecords = false
	}
	return asTransient(err, errUnprepared)
}

// track runs a comparison, and counts its progress for the server that is behind.
func (n *Node) track(ctx context.Context, r *reconcile.Comparison, arc ring.Arc, behind kv.Member) error {
	o := n.owner
	if r.Progress == nil {
		r.Progress = &reconcile.Progress{Began: o.Steady()}
	}
	t := &transfer{node: n, to: behind.Addr, arc: arc, progress: r.Progress, before: r.Progress.Moved.Load()}
	o.catchUps.begin(behind, t, o.Steady())
	err := r.Perform(ctx, arc)
	o.catchUps.end(t, err, o.AtFault(err), o.Steady())
	return err
}

// forgetFormerReplicas frees the state of the servers that are in none of the node's replica sets.
func (n *Node) forgetFormerReplicas() {
	var members []kv.Member
	for _, rng := range n.owner.Ranges.of(n, ring.FullArc()) {
		members = append(members, rng.Group...)
	}
	n.lags.retain(members)
	// The replicas of a range that still awaits its election keep their absence, or their grace period would restart.
	for _, promise := range n.owner.replica.Promises.Within(n.Snap.Load().Arc) {
		members = slices.Concat(members, promise.Group, promise.Before)
	}
	n.forgetAbsent(members, n.owner.Steady().Add(-n.owner.Config.Grace))
}

// covers reports whether parts together contain all of arc.
func covers(parts []ring.Arc, arc ring.Arc) bool {
	if slices.Contains(parts, arc) {
		return true
	}
	left := []ring.Arc{arc}
	for _, part := range parts {
		left = arcset.Without(left, part)
	}
	return len(left) == 0
}
