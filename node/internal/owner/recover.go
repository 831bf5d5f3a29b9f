package owner

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/chordkv/chord/internal/contract/arcset"
	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// This file decides when an election is forced: at an operator's request, or after Config.ForgetDead.

// Recover implements Process.Recover. It runs forced elections for the unavailable parts of the given key range. A
// forced election proceeds without a quorum, so it loses the writes that only the missing replicas have stored.
func (o *Owner) Recover(ctx context.Context, within ring.Arc) error {
	if !o.Ready() {
		return fmt.Errorf("recover: %w", kv.ErrNotReady)
	}
	var errs []error
	parts := 0
	for _, n := range o.Nodes {
		var arcs []ring.Arc
		for _, why := range n.ClosedArcs() {
			arcs = append(arcs, why.Arc.Overlap(within)...)
		}
		parts += len(arcs)
		if len(arcs) > 0 {
			errs = append(errs, n.forceElection(ctx, arcs))
		}
	}
	if parts == 0 {
		return fmt.Errorf("recover: %w: %s has no unavailable keys in key range %v", kv.ErrInvalid, o.Address, within)
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("recover: %w", err)
	}
	return nil
}

// forceElection makes the node the owner of arcs with the votes of only the remaining replicas, and drops the other
// replicas. If the store has met the corruption again since it prepared a refill, the election fails, and succeeds once
// the store has prepared another.
func (n *Node) forceElection(ctx context.Context, arcs []ring.Arc) error {
	err := n.forceOnce(ctx, arcs)
	for tries := 1; tries < maxForcedTries && errors.Is(err, errUnprepared) && ctx.Err() == nil; tries++ {
		err = n.forceOnce(ctx, arcs)
	}
	if full := n.owner.replica.Store.Writable(); errors.Is(err, errUnprepared) && errors.Is(full, kv.ErrStoreFull) {
		return fmt.Errorf("cannot remove the corrupt data: %w", full)
	}
	return err
}

// maxForcedTries limits the elections of forceElection.
const maxForcedTries = 3

func (n *Node) forceOnce(ctx context.Context, arcs []ring.Arc) error {
	n.owner.awaitRefillable(ctx, arcs)
	// Bound: the running election ends, and the node pauses before its next one.
	for !n.electing.CompareAndSwap(false, true) {
		if err := n.owner.Runtime.Sleep(ctx, firstPause); err != nil {
			return errors.Join(errBusy, err)
		}
	}
	var unowned []ring.Arc // The election that has just ended may have won some keys.
	for _, arc := range arcs {
		unowned = append(unowned, n.owner.Ranges.Unowned(n, arc)...)
	}
	e := &Election{Node: n, arcs: unowned, force: ordered, mayReopen: unowned}
	err := e.run(ctx)
	n.electing.Store(false)
	n.uniteTags(ctx)
	n.electAfter(0)
	return err
}

// outage is a key range that has had no quorum in consecutive elections.
type outage struct {
	arc   ring.Arc
	lost  bool // no replica has responded either
	since time.Time

	postponed bool // see Election.postponed
}

// elect runs the next election of an attempt. It then runs a guarded election for the keys that have waited long enough.
func (n *Node) elect(ctx context.Context, arcs []ring.Arc, current *attempt) error {
	o := n.owner
	overdue := func(since time.Time) bool {
		return o.Config.ForgetDead > 0 && o.Steady().Sub(since) >= o.Config.ForgetDead
	}
	e := &Election{Node: n, arcs: arcs, restarts: true}
	if overdue(current.noQuorumSince()) && (!o.Config.PeerToPeer || mutant.SurvivorUnguarded.On()) {
		e.force = unguarded
	}
	err := e.run(ctx)
	if errors.Is(err, errReassigned) {
		return err
	}
	current.outbidBy = e.outbidBy(err)
	current.outages = continued(current.outages, e.outages)
	if len(current.outages) == 0 {
		return err
	}
	o.checkNeighborsSoon()
	e = &Election{Node: n, force: guarded}
	for _, out := range current.outages {
		if !overdue(out.since) {
			continue
		}
		e.arcs = append(e.arcs, out.arc)
		if out.lost {
			e.mayReopen = append(e.mayReopen, out.arc)
		}
	}
	if len(e.arcs) > 0 && o.mayGiveUp() {
		_ = e.run(ctx) // The first error still describes the keys that remain unowned.
	}
	return err
}

// noteOutages records the spans that only a guarded election can win.
func (e *Election) noteOutages() {
	o := e.Node.owner
	if o.Config.ForgetDead == 0 {
		return
	}
	for _, span := range e.Spans {
		if lost := e.lost(span); !e.reachable(span) && (lost || o.Config.PeerToPeer) {
			e.outages = append(e.outages, outage{arc: span.Arc, lost: lost, since: o.Steady(), postponed: e.postponed(span)})
		}
	}
}

// continued gives the outages that an election has found the start times of the earlier ones. Each key has its own
// clock, which restarts when its last replica falls silent. A brief fault thus never empties a range, even during a
// long outage.
func continued(earlier, found []outage) (all []outage) {
	for _, out := range found {
		fresh := []ring.Arc{out.arc}
		for _, was := range earlier {
			if out.lost && !was.lost {
				continue
			}
			for _, arc := range out.arc.Overlap(was.arc) {
				all = append(all, outage{arc: arc, lost: out.lost, since: was.since, postponed: out.postponed})
				fresh = arcset.Without(fresh, arc)
			}
		}
		for _, arc := range fresh {
			all = append(all, outage{arc: arc, lost: out.lost, since: out.since, postponed: out.postponed})
		}
	}
	return all
}
