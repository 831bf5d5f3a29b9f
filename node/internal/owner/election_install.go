package owner

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/chordkv/chord/internal/errlike"
	"github.com/chordkv/chord/node/internal/env"
	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/internal/reconcile"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// This file completes an election. It proposes the merged records again under the new ballot, as a new Paxos leader
// does with the values that it has found in phase 1. The replicas store the election's result together with the
// records.

// This file has what a proposer does with the records: it makes its own store the newest, gives the records to the
// group that the arc is to have, and with them the promise.

// install merges the records, and then stores the records and the election's result on the replicas, starting with this
// server. The node becomes the owner of each span as soon as enough replicas have stored them (see Span.won). RPCs to
// slower replicas continue in the background.
func (c *Election) install(ctx context.Context) error {
	for _, q := range c.Spans {
		if err := c.merge(ctx, q); err != nil {
			return err
		}
		c.nextGroup(q)
		for _, v := range c.Voters {
			if q.outdated(v) {
				c.Node.owner.reportOutdated(v.Member, q.Arc)
			}
		}
	}
	o := c.Node.owner
	own := o.replica.Self()
	purgeLimit := o.purgeLimit()
	var members []kv.Member
	for _, q := range c.Spans {
		for _, m := range slices.Concat(q.group, q.before) {
			if !kv.Has(members, m) && !m.Is(own) {
				members = append(members, m)
			}
		}
	}
	if err := o.replica.Settle(ctx, own, c.promisesOf(own)); err != nil {
		return err
	}
	c.noteInstalled(own)
	// If this server is not in a span's new replica set, it only completes another candidate's change. It declares that
	// change complete below, so it waits for all replicas instead of only a quorum.
	onlyCompletes := !c.every(func(q *Span) bool { return kv.Has(q.group, own) })
	var errs []error
	if len(members) > 0 {
		o.Runtime.Gather(len(members), func(i int) error {
			return c.fill(o.Context, members[i])
		}, nil, func(i int, err error) (enough bool) {
			if err != nil {
				errs = append(errs, fmt.Errorf("%s: %w", members[i].Addr, err))
				return false
			}
			c.noteInstalled(members[i])
			// Clear any earlier absence of this replica. Otherwise markNoQuorum could mark the new range at once, and
			// repair, which skips marked ranges, would never see that the replica is back.
			c.Node.noteAbsent(members[i], false, o.Steady())
			return c.every((*Span).won) && !onlyCompletes
		})
	}
	var got []*Range
	var closed []error
	var finished []kv.Promise
	writes := new(env.Latch)
	for _, q := range c.Spans {
		switch {
		// An owner that served now could return a record that the next election does not find (mutant OwnerUnfilled).
		case !q.won() && !mutant.OwnerUnfilled.On():
			closed = append(closed, &kv.ClosedError{Arc: q.Arc, Keep: q.group, Err: errors.Join(errs...)})
		case kv.Has(q.group, own):
			got = append(got, &Range{
				Node: c.Node, Arc: q.Arc, Ballot: c.Ballot, Group: q.group, Refs: kv.RefsOf(q.group),
				Writes: writes, Since: c.since(q), purgeLimit: purgeLimit,
			})
		default:
			closed = append(closed, errFinished)
			finished = append(finished, kv.Promise{Arc: q.Arc, Settled: c.Ballot, Group: q.group, Before: q.before})
		}
	}
	o.Ranges.take(&o.replica.Promises, got...)
	c.Node.unsettle()
	// The repair synchronizes the replicas that have not responded yet, and then completes the change of the set.
	c.Node.repairAfter(0)
	for _, d := range finished {
		o.conclude(ctx, d)
	}
	return errors.Join(closed...)
}

// since returns Range.Since for a span. If this server owned the span before and no other election has produced a
// result since, the server has seen every request in between, and the old value still holds. Otherwise since returns
// the current time.
func (c *Election) since(q *Span) uint64 {
	for _, e := range c.had {
		if e.Arc.Contains(q.Arc.Through) && !q.newest.Settled.Newer(e.Ballot) {
			return e.Since
		}
	}
	return c.Node.owner.replica.Clock.ExpiryTime()
}

// errFinished means that the node has completed another candidate's change to a replica set that does not include this
// server. The next election can make the node the owner.
var errFinished = errlike.New(kv.ErrSuperseded, "this virtual node is not the owner yet: its election only completed an unfinished change to the replica set, so another election is needed")

// promisesOf returns the election's result as server m has to store it, with one promise for each span in which m is an
// old or a new replica. Only a new replica gets the records, so only its promises have Filled set.
func (c *Election) promisesOf(m kv.Member) (promises []kv.Promise) {
	for _, q := range c.Spans {
		d := kv.Promise{Arc: q.Arc, Settled: c.Ballot, Group: q.group, Before: q.before}
		d.Synced, d.SyncedMembers = q.inheritedSynced()
		if kv.Has(q.group, m) {
			d.Filled = c.Ballot
		} else if !kv.Has(q.before, m) {
			continue
		}
		promises = append(promises, d)
	}
	return promises
}

// noteInstalled counts server m as having stored the result, and the records where it is a new replica.
func (c *Election) noteInstalled(m kv.Member) {
	for _, q := range c.Spans {
		if kv.Has(q.group, m) {
			q.filled = append(q.filled, m)
		}
		if kv.Has(q.before, m) {
			q.told = append(q.told, m)
		}
	}
}

// won reports whether every later election for the span is certain to learn of this one. That takes two majorities:
//
//   - A majority of the new replica set has stored the records and the result.
//   - If the set changes, a majority of the old set has stored the result. Otherwise a candidate that knows only the
//     old set could win there, and would miss all writes to the new set (mutant OldNotTold).
func (q *Span) won() bool {
	newFilled := kv.Most(q.group, func(m kv.Member) bool { return kv.Has(q.filled, m) })
	oldTold := len(q.before) == 0 || kv.Most(q.before, func(m kv.Member) bool { return kv.Has(q.told, m) })
	return newFilled && (oldTold || mutant.OldNotTold.On())
}

// fill installs the election on server m. Wherever m is a new replica, fill first makes sure that m has promised the
// ballot, and then makes m's records equal to the local ones. Without the promise, the old owner could still write to m
// after the comparison. The result is sent last, because it sets Promise.Filled, which certifies that m has the
// records.
func (c *Election) fill(ctx context.Context, m kv.Member) error {
	o := c.Node.owner
	promises := c.promisesOf(m)
	var granted []kv.Holding
	if i := slices.IndexFunc(c.Voters, func(v *Voter) bool { return v.Is(m) }); i >= 0 {
		granted = c.Voters[i].granted
	}
	if slices.ContainsFunc(c.Spans, func(q *Span) bool { return kv.Has(q.group, m) && q.holdingFrom(granted) == nil }) {
		arcs := make([]ring.Arc, len(promises))
		for i, d := range promises {
			arcs[i] = d.Arc
		}
		g, err := o.replica.CallGrant(ctx, m, c.Ballot, arcs)
		if err != nil {
			return err
		}
		granted = g.Holdings
	}
	for _, q := range c.Spans {
		if !kv.Has(q.group, m) {
			continue
		}
		ours, err := o.replica.Store.Digest([]ring.Arc{q.Arc})
		if err != nil {
			return err
		}
		if h := q.holdingFrom(granted); h.Deed.Arc == q.Arc && h.Summary == ours[0] {
			continue
		}
		r := reconcile.Comparison{Replica: o.replica, Peer: m, By: c.Ballot, Direction: reconcile.GiveAll, Hurry: true}
		if err := r.Perform(ctx, q.Arc); err != nil {
			return err
		}
	}
	return o.replica.CallSettle(ctx, m, promises)
}
