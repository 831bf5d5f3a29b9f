package replica

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/chordkv/chord/internal/errlike"
	"github.com/chordkv/chord/node/internal/env"
	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// This file has what a process does as a member of the groups that keep records, whoever owns the ranges.

// Grant is Process.Grant: this process promises a ballot, if there is one, and tells what it has of the arcs.
func (r *Replica) Grant(_ context.Context, to kv.Member, ballot kv.Ballot, arcs []ring.Arc) (kv.Granted, error) {
	if err := r.checkAddressee(to); err != nil {
		return kv.Granted{}, err
	}
	if r.Store.Birth() == 0 { // it waits to found a ring anew, and only shows its records
		return kv.Granted{}, kv.ErrNotReady
	}
	if !ballot.IsZero() {
		resumeWrites := r.Overseer.FinishWrites(ballot, arcs)
		defer resumeWrites()
		if err := r.Promise(ballot, arcs); err != nil {
			return kv.Granted{}, err
		}
	}
	phase := r.Phase.Load()
	g := kv.Granted{
		Member:    r.Self(),
		Last:      r.Clock.Last.Load(),
		Joining:   r.Overseer.Joining(),
		Leaving:   phase == env.Closing,
		Strained:  r.Strained() != nil,
		Repairing: r.Overseer.Repairing(),
	}
	if len(arcs) == 0 {
		g.TombstoneGrace = cmp.Or(r.Config.TombstoneGrace, kv.KeptForever)
		return g, nil
	}
	var parts []ring.Arc
	for _, arc := range arcs {
		for _, d := range r.Promises.Within(arc) {
			g.Holdings = append(g.Holdings, kv.Holding{Deed: d})
			parts = append(parts, d.Arc)
		}
	}
	sums, err := r.Store.Digest(parts)
	if err != nil {
		return kv.Granted{}, err
	}
	for _, lost := range r.Store.Lost() {
		if slices.ContainsFunc(arcs, func(a ring.Arc) bool { return len(a.Overlap(lost)) > 0 }) {
			return kv.Granted{}, fmt.Errorf("%w (key range %v)", ErrIncomplete, lost)
		}
	}
	for i := range sums {
		g.Holdings[i].Summary = sums[i]
	}
	return g, nil
}

// ErrIncomplete is why a process grants nothing, though it has noted the promise: the proposer must not count its
// records, of which some are lost.
var ErrIncomplete = errlike.New(kv.ErrNotReady, "this replica has lost records to corruption, and has not restored them from other replicas yet")

// Promise notes that this process accepts no ballot older than the given one in arcs, and waits until every write
// that it has let in before is stored.
func (r *Replica) Promise(ballot kv.Ballot, arcs []ring.Arc) error {
	r.Promises.Observe(ballot.Epoch)
	change, err := r.Promises.Change(arcs, func(d *kv.Promise) error {
		if d.Promised.Newer(ballot) {
			return kv.Superseded(d.Promised)
		}
		if mutant.StrangersSilent.On() && d.None() {
			return kv.ErrNotReady
		}
		return nil
	}, func(d *kv.Promise) { d.Promised = ballot })
	if err != nil {
		return err
	}
	return r.Note(change)
}

// Settle is Process.Settle: this process takes over the promises that an owner gives it.
func (r *Replica) Settle(_ context.Context, to kv.Member, promises []kv.Promise) (err error) {
	if err := r.checkAddressee(to); err != nil {
		return err
	}
	var change uint64
	for _, s := range promises {
		if err := s.Check(); err != nil {
			return err
		}
		r.Promises.Observe(s.Settled.Epoch)
		change, _ = r.Promises.Change([]ring.Arc{s.Arc}, nil, func(d *kv.Promise) {
			newcomer := !kv.Has(d.Group, r.Self()) || (len(s.Before) > 0 && !kv.Has(s.Before, r.Self()))
			smallerQuorum := len(s.Group)/2 < len(d.Group)/2 // which need not overlap the quorums of earlier writes
			if s.Filled != d.Filled && !s.Filled.IsZero() && (newcomer || smallerQuorum) {
				r.memory.joined(d.Arc, r.Steady().Sub(r.Began))
			}
			switch {
			case s.Settled.Newer(d.Settled):
				d.Settled, d.Group, d.Before = s.Settled, s.Group, s.Before
				d.Synced, d.SyncedMembers = s.Synced, s.SyncedMembers
			case s.Settled == d.Settled && len(s.Before) == 0:
				d.Before = nil
			}
			if s.Settled == d.Settled && s.Synced.Newer(d.Synced) {
				d.Synced, d.SyncedMembers = s.Synced, s.SyncedMembers
			}
			if d.Promised.Newer(s.Settled) {
				err = kv.Superseded(d.Promised)
				return
			}
			d.Promised = s.Settled
			if !s.Filled.IsZero() {
				d.Filled = s.Filled
			}
		})
	}
	if failed := r.Note(change); failed != nil {
		return failed
	}
	return err
}

// Note waits until a change of the promises is on the disk, and every write that was let in before is stored.
func (r *Replica) Note(change uint64) error {
	var failed error
	err := r.Runtime.Await(r.Context, func(wake func()) {
		done := func(err error) {
			failed = err
			wake()
		}
		mustSave := r.Promises.await(change, done)
		if mustSave {
			r.Runtime.Go(r.savePromises)
		}
	})
	if err != nil {
		return errlike.New(kv.ErrNotReady, "this replica has not finished saving its election state: %w", err) // not failed, which another task may write at this moment
	}
	return failed
}

// savePromises stores the changes of the promises until there are no more. If a change takes a range from a node of
// this process, that node stops serving it before any other process hears of the change.
func (r *Replica) savePromises() {
	// Bound: another task has changed a promise, and waits for that, each time around.
	for more := true; more; {
		gone, put, table, change := r.Promises.unsaved()
		err := r.Store.SetDeeds(gone, put)
		if err == nil {
			r.Promises.Table.Store(&table)
			r.Overseer.Superseded(table)
			if !mutant.GateOpen.On() {
				err = r.Runtime.Await(r.Context, r.Promises.Inflight.drain)
			}
		}
		var over []waiter
		over, more = r.Promises.saved(change, err)
		for _, w := range over {
			w.done(err)
		}
	}
}

// Accepts returns an error unless this process accepts the owner with a ballot at a place: it has the records of that
// owner there, and has promised no newer ballot.
func (r *Replica) Accepts(by kv.Ballot, at ring.ID) error { return accepts(r.Promises.At(at), by) }

// acceptsAll is Accepts for the places of records, most of which have one promise.
func (r *Replica) acceptsAll(by kv.Ballot, records []kv.Record) error {
	var d *kv.Promise
	for i := range records {
		if at := records[i].Place; d == nil || !d.Arc.Contains(at) {
			d = r.Promises.At(at)
			if err := accepts(d, by); err != nil {
				return err
			}
		}
	}
	return nil
}

func accepts(d *kv.Promise, by kv.Ballot) error {
	switch {
	case d.Promised.Newer(by) && !mutant.PromiseIgnored.On():
		return kv.Superseded(d.Promised)
	case d.Filled != by && !mutant.UnfilledCount.On():
		return kv.ErrNotFilled
	}
	return nil
}

// Confirm is Process.Confirm: it returns in which of some ranges this process has promised something to others than
// their owners; nil if in none.
func (r *Replica) Confirm(_ context.Context, to kv.Member, ranges []kv.OwnedRange) (refused []bool, err error) {
	if err := r.checkAddressee(to); err != nil {
		return nil, err
	}
	for i, c := range ranges {
		if !r.Promises.allPromisedTo(c.Arc, c.By) && !mutant.ConfirmSuperseded.On() {
			if refused == nil {
				refused = make([]bool, len(ranges))
			}
			refused[i] = true
		}
	}
	return refused, nil
}
