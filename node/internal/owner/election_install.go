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

// This file has what a proposer does with the records: it makes its own store the newest, gives the records to the
// group that the arc is to have, and with them the promise.

// install gives the members the records and the promises, this process first, and makes the node the owner of the
// spans in which enough members have them. Slower members get theirs all the same.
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
			// Otherwise forsake would give the range up at once, and repair, which skips such ranges, would never find out.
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
	c.Node.repairAfter(0) // gives the members that have not answered yet their records, and then says that the change is over
	for _, d := range finished {
		o.conclude(ctx, d)
	}
	return errors.Join(closed...)
}

// since returns Range.Since for a span: since when this process knows all requests that are carried out there. That
// stays as it was if no newer owner has come between; else it is the present.
func (c *Election) since(q *Span) uint64 {
	for _, e := range c.had {
		if e.Arc.Contains(q.Arc.Through) && !q.newest.Settled.Newer(e.Ballot) {
			return e.Since
		}
	}
	return c.Node.owner.replica.Clock.ExpiryTime()
}

// errFinished: the node has finished another proposer's change to a group that it is not in. The next election can
// make it the owner.
var errFinished = errlike.New(kv.ErrSuperseded, "this virtual node is not the owner yet: its election only completed an unfinished change to the replica set, so another election is needed")

// promisesOf returns the promises that member m gets.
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

// noteInstalled notes that member m has its promises.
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

// won reports whether the next proposer for the span is sure to find out about this election: from most of the
// group, which has the records, and from most of the group before, which knows of the new one.
func (q *Span) won() bool {
	newFilled := kv.Most(q.group, func(m kv.Member) bool { return kv.Has(q.filled, m) })
	oldTold := len(q.before) == 0 || kv.Most(q.before, func(m kv.Member) bool { return kv.Has(q.told, m) })
	return newFilled && (oldTold || mutant.OldNotTold.On())
}

// fill makes the records of member m equal to those in the local store, in the spans whose group m is in, and gives m
// its promises.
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
