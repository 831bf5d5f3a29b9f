package owner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/chordkv/chord/node/internal/env"
	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// Sweep drops records that are stored here and kept by other processes. Arc by arc, it looks up the node to which the
// ring gives the arc, and compares the promises of that node's process with the own ones. The records go where no
// change of the group is under way, this process is no member, and the ring does not want it as one. A process that
// knows an older group than this one gets the newer promise: it needs that for its election if all others that knew
// the group have gone.

// Sweep makes tombstones of expired records, runs one pass, and returns when to run the next. While nothing is stored,
// three of four passes are left out. Records that cannot be dropped yet wait for the next one.
func (o *Owner) Sweep(ctx context.Context) time.Duration {
	o.replica.Expire(ctx)
	if o.idle > 0 {
		o.idle--
		return o.Config.SweepInterval
	}
	if o.Phase.Load() >= env.Joined { // also when it leaves: it may be the only process that can tell the next owner who the members are
		o.refill(ctx)
		for _, d := range o.replica.Promises.Within(ring.FullArc()) {
			_ = o.sweepPromise(ctx, d)
		}
	}
	first, err := o.replica.Store.List(ring.FullArc(), kv.Cursor{}, 1)
	if err == nil && len(first) == 0 {
		o.idle = 3
	}
	return o.Config.SweepInterval
}

// sweepPromise sweeps the arc of a promise, in one part for each node that lookups find as its owner. If this process
// is a member, it also sweeps parts in which nothing is stored: their owner needs to know the group.
func (o *Owner) sweepPromise(ctx context.Context, d kv.Promise) error {
	var errs []error
	rest := d.Arc
	// Bound: the nodes of the ring; each turn moves on past at least one.
	for ctx.Err() == nil {
		if !kv.Has(d.Group, o.replica.Self()) {
			first, err := o.replica.Store.List(rest, kv.Cursor{}, 1)
			if err != nil || len(first) == 0 {
				return errors.Join(append(errs, err)...)
			}
			rest.After = first[0].Place.Prev()
		}
		owner, err := o.ring.Locate(ctx, rest.After.Next(), ring.Ref{})
		if err != nil {
			return errors.Join(append(errs, err)...)
		}
		arc := rest
		last := !ring.Between(rest.After, owner.Self.ID, rest.Through) // the owner's arc goes to the end, or past it
		if !last {
			arc.Through = owner.Self.ID
		}
		errs = append(errs, o.sweepArc(ctx, arc, owner))
		if last {
			return errors.Join(errs...)
		}
		rest.After = arc.Through
	}
	return ctx.Err()
}

// sweepArc drops the records of an arc if this process is neither a member nor wanted as one. If it is wanted, but
// owns what the ring gives to another node, it only shows that node its promise: the node may have been cut off, and
// not know it.
func (o *Owner) sweepArc(ctx context.Context, arc ring.Arc, owner ring.View) error {
	wanted := slices.ContainsFunc(owner.Group(o.Config.Replicas), kv.At(o.Address))
	if wanted && (owner.Self.Addr == o.Address || o.Ranges.At(owner.Self.ID) == nil) {
		return nil
	}
	g, err := o.replica.CallGrant(ctx, kv.Member{Addr: owner.Self.Addr}, kv.Ballot{}, []ring.Arc{arc})
	if err != nil {
		return err
	}
	var errs []error
	for _, h := range g.Holdings {
		for _, own := range o.replica.Promises.Within(h.Deed.Arc) {
			errs = append(errs, o.sweepPart(ctx, own, h.Deed, g.Member, wanted))
		}
	}
	return errors.Join(errs...)
}

// sweepPart compares own, the promise of this process for a part of an arc, with theirs, that of the process to which
// the ring gives the part. It drops the records or, if own is newer, tells that process.
func (o *Owner) sweepPart(ctx context.Context, own, theirs kv.Promise, owner kv.Member, wanted bool) error {
	self := o.replica.Self()
	if own.Settled.Newer(theirs.Settled) {
		return o.replica.CallSettle(ctx, owner, []kv.Promise{{
			Arc: own.Arc, Settled: own.Settled, Group: own.Group, Before: own.Before,
			Synced: own.Synced, SyncedMembers: own.SyncedMembers,
		}})
	}
	// A process that has stepped aside keeps the records, which the ring wants here again when it is back; but not when it
	// has stepped aside for want of room, or it would never have any.
	aside := o.ring.Nodes[0].Aside.Load() && o.replica.Store.Writable() == nil
	mayBeNeeded := wanted || !theirs.Over() || kv.Has(theirs.Group, self)
	if mayBeNeeded || o.Phase.Load() != env.Joined || aside {
		return nil
	}
	// From now on this process refuses an owner that is about to fill it, because the ring wants it here again. If it
	// has promised another ballot since own was read, the records stay: that proposer may count on them.
	o.replica.Promises.Observe(theirs.Settled.Epoch)
	ballot := o.NewBallot(o.Nodes[0])
	change, err := o.replica.Promises.Change([]ring.Arc{own.Arc}, func(d *kv.Promise) error {
		if d.Promised != own.Promised {
			return kv.Superseded(d.Promised)
		}
		return nil
	}, func(d *kv.Promise) {
		*d = kv.Promise{Arc: d.Arc, Promised: ballot, Settled: theirs.Settled, Group: theirs.Group}
	})
	saveErr := o.replica.Note(change)
	if err := cmp.Or(err, saveErr); err != nil {
		return err
	}
	if mutant.PromiseForgotten.On() || mutant.GroupForgotten.On() {
		change, _ := o.replica.Promises.Change([]ring.Arc{own.Arc}, nil, func(d *kv.Promise) {
			*d = kv.Promise{Arc: d.Arc, Promised: d.Promised}
			if mutant.PromiseForgotten.On() {
				d.Promised = kv.Ballot{}
			}
		})
		_ = o.replica.Note(change)
	}
	return o.clear(ctx, own.Arc, ballot)
}

// clear drops the records of an arc while this process has promised no newer ballot there, whose proposer may count
// on them.
func (o *Owner) clear(ctx context.Context, arc ring.Arc, ballot kv.Ballot) error {
	// Bound: the records of the arc.
	for ctx.Err() == nil {
		entries, err := o.replica.Store.List(arc, kv.Cursor{}, o.Config.BatchRecords)
		if err != nil || len(entries) == 0 {
			return err
		}
		n, err := o.replica.DropBy(ballot, entries)
		if n > 0 && o.Events.Dropped != nil {
			o.Events.Dropped(arc, n)
		}
		if err != nil || n == 0 {
			return fmt.Errorf("cannot delete the records of key range %v: %w", arc, cmp.Or(err, kv.ErrStore))
		}
	}
	return ctx.Err()
}
