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

// CatchUp copies the newest records of a span that this process lacks from a voter, which may drop them at any moment,
// while the present owner goes on. First this process promises itself the ballot: else an older owner would take the
// copies for its own records, and another proposer might fill this store at the same time.
func (c *Election) CatchUp(ctx context.Context, q *Span) error {
	o := c.Node.owner
	from := source(c.Voters, func(v *Voter) *kv.Holding { return q.holdingFrom(v.Seen) })
	if from == nil || from == c.Voters[0] {
		return nil
	}
	newest := q.holdingFrom(from.Seen).Deed.Filled
	here := func() bool {
		return slices.ContainsFunc(o.replica.Promises.Within(q.Arc), func(d kv.Promise) bool { return !newest.Newer(d.Filled) }) && !mutant.FetchedFromAll.On()
	}
	if here() {
		return nil
	}
	if !mutant.FetchUnpromised.On() {
		if err := o.replica.Promise(c.Ballot, []ring.Arc{q.Arc}); err != nil {
			return err
		}
	}
	if here() {
		return nil // meanwhile an owner has filled this store, and has written records here that the other voter may lack
	}
	r := reconcile.Comparison{Replica: o.replica, Peer: from.Member, By: c.Ballot, Direction: reconcile.TakeNewer, Urgent: c.urgent}
	// Bound: the first pass that has little to do is the last; what is written meanwhile is left for merge.
	for before := 0; ; before = r.Received {
		if err := r.Perform(ctx, q.Arc); err != nil {
			return err
		}
		if r.Received-before <= o.Config.BatchRecords {
			return nil
		}
	}
}

// urgent reports whether clients wait for this process, because no other one serves the arcs any more.
func (c *Election) urgent() bool {
	return !slices.ContainsFunc(c.owners, func(d kv.Promise) bool { return !c.Node.owner.Suspected(kv.RefOf(d.Group[0])) })
}

// source returns the voter with the newest records, this process if it is one of several; nil if no voter has any. of
// returns what a voter has.
func source(voters []*Voter, of func(*Voter) *kv.Holding) (best *Voter) {
	for _, v := range voters {
		if h := of(v); h != nil && !h.Deed.Filled.IsZero() && (best == nil || h.Deed.Filled.Newer(of(best).Deed.Filled)) {
			best = v
		}
	}
	return best
}

// merge makes the local store equal to the newest records of the voters that have promised the ballot: those with the
// newest Promise.Filled. Records of different owners are never merged by version: a replaced owner may have left a
// newer version than what has been decided since.
func (c *Election) merge(ctx context.Context, q *Span) error {
	has := func(v *Voter) *kv.Holding { return q.holdingFrom(v.granted) }
	from := source(c.Voters, has)
	if from == nil {
		return errlike.New(kv.ErrConsistency, "no replica has the data of key range %v", q.Arc)
	}
	newest := has(from)
	take := func(v *Voter, how reconcile.Direction) error {
		r := reconcile.Comparison{Replica: c.Node.owner.replica, Peer: v.Member, By: c.Ballot, Direction: how, Hurry: true}
		return r.Perform(ctx, q.Arc)
	}
	if from != c.Voters[0] {
		if err := take(from, reconcile.TakeAll); err != nil {
			return err
		}
	}
	for _, v := range c.Voters[1:] {
		h := has(v)
		if v == from || h == nil || h.Deed.Filled != newest.Deed.Filled && !mutant.NewestWins.On() {
			continue
		}
		if h.Deed.Arc == newest.Deed.Arc && h.Summary == newest.Summary {
			continue
		}
		if err := take(v, reconcile.TakeNewer); err != nil {
			return err
		}
	}
	return nil
}

// nextGroup decides which group a span gets, and which group that replaces. If another proposer has begun to change
// the group, that change is finished first.
func (c *Election) nextGroup(q *Span) {
	if c.forced {
		q.group = []kv.Member{c.Node.owner.replica.Self()}
		for _, v := range c.Voters[1:] {
			if q.holdingFrom(v.granted) != nil && len(q.group) < c.Node.owner.Config.Replicas {
				q.group = append(q.group, v.Member)
			}
		}
		return
	}
	if len(q.newest.Before) > 0 && !mutant.UnfinishedIgnored.On() {
		q.before, q.group = q.newest.Before, kv.OwnFirst(q.newest.Group, c.Node.owner.replica.Self())
		return
	}
	if q.before, q.group = q.newest.Group, c.wish; q.group == nil {
		q.group = c.leastChange(q)
	}
	if kv.SameMembers(q.before, q.group, kv.Has) {
		q.before = nil
	}
}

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
	o, own := c.Node.owner, c.Node.owner.replica.Self()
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
	c.count(own)
	finishes := !c.every(func(q *Span) bool { return kv.Has(q.group, own) })
	var errs []error
	if len(members) > 0 {
		o.Runtime.Gather(len(members), func(i int) error {
			return c.fill(o.Context, members[i])
		}, nil, func(i int, err error) (enough bool) {
			if err != nil {
				errs = append(errs, fmt.Errorf("%s: %w", members[i].Addr, err))
				return false
			}
			c.count(members[i])
			// Otherwise forsake would give the range up at once, and repair, which skips such ranges, would never find out.
			c.Node.noteAbsent(members[i], false, o.Steady())
			return c.every((*Span).won) && !finishes // a change that is only finished here is declared over below, when all members must have the records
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
			got = append(got, &Range{Node: c.Node, Arc: q.Arc, Ballot: c.Ballot, Group: q.group, Refs: kv.RefsOf(q.group), Writes: writes, Since: c.since(q), purgeLimit: purgeLimit})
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

// count notes that member m has its promises.
func (c *Election) count(m kv.Member) {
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
	return kv.Most(q.group, func(m kv.Member) bool { return kv.Has(q.filled, m) }) &&
		(len(q.before) == 0 || kv.Most(q.before, func(m kv.Member) bool { return kv.Has(q.told, m) }) || mutant.OldNotTold.On())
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

// conclude tells all members that the change of a group is over. Members that leave the group need not be asked any
// more, and may drop their records; so all others must have the records before.
func (o *Owner) conclude(ctx context.Context, d kv.Promise) {
	if len(d.Before) == 0 {
		return
	}
	everybody := slices.Concat(d.Group, d.Before)
	over := []kv.Promise{{Arc: d.Arc, Settled: d.Settled, Group: d.Group}}
	_ = o.replica.Settle(ctx, kv.Member{}, over)
	o.Runtime.Gather(len(everybody), func(i int) error {
		if everybody[i].Addr == o.Address {
			return nil
		}
		return o.replica.CallSettle(ctx, everybody[i], over)
	}, nil, func(int, error) (enough bool) { return false })
}

// leastChange returns the newest group of the span, with this process in it. If it is no member, it replaces the one
// that had its identifier or its address, as before it lost its records. Else, if the group is complete, it replaces
// a member that the ring does not want there.
func (c *Election) leastChange(q *Span) []kv.Member {
	o, own := c.Node.owner, c.Node.owner.replica.Self()
	group := q.newest.Group
	if kv.Has(group, own) {
		return kv.OwnFirst(group, own)
	}
	if out := slices.IndexFunc(group, func(m kv.Member) bool { return m.Process == own.Process || m.Addr == own.Addr }); out >= 0 {
		group = slices.Delete(slices.Clone(group), out, out+1)
	} else if len(group) >= o.Config.Replicas {
		wanted := c.Node.Snap.Load().Group
		out = len(group) - 1
		for i, m := range group {
			if !slices.ContainsFunc(wanted, kv.At(m.Addr)) {
				out = i
			}
		}
		group = slices.Delete(slices.Clone(group), out, out+1)
	}
	return append([]kv.Member{own}, group...)
}
