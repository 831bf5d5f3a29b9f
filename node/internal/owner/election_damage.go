package owner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/internal/reconcile"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// A damaged voter (replica/damage.go) has kept its promises, so it counts toward the majority that deposes the old
// owner. But it may have lost a write, like a voter whose disk was rolled back. The election therefore also needs half
// of the replica set to be intact, because every majority that stored a write overlaps that half (halfUpToDate).

// errDamaged is why a damaged replica does not count. It is no kv.ErrCorrupt, because the keys are only unavailable.
var errDamaged = errlike.New(kv.ErrNotFilled, "the replica has lost records to corruption")

// errUnprepared means that the candidate's own store cannot take the records of a span yet.
var errUnprepared = errlike.New(kv.ErrSuperseded, "this virtual node is not the owner yet: its store is removing corrupt data")

// asTransient gives an error another cause if it reports corruption. Clients see the errors of elections, and would
// otherwise conclude that their data is broken.
func asTransient(err, cause error) error {
	if errors.Is(err, kv.ErrCorrupt) {
		return errlike.New(cause, "%v", err)
	}
	return err
}

// intact is like usable, but also returns nil if the voter's records are damaged.
func (span *Span) intact(holdings []kv.Holding) *kv.Holding {
	if h := span.usable(holdings); h != nil && (!h.Damaged || mutant.DamagedVotes.On()) {
		return h
	}
	return nil
}

// newestIntact returns the newest ballot whose records a voter has intact, or zero.
func (e *Election) newestIntact(span *Span, response func(*Voter) []kv.Holding) (newest kv.Ballot) {
	for _, v := range e.Voters {
		if h := span.intact(response(v)); h != nil && h.Deed.Filled.Newer(newest) {
			newest = h.Deed.Filled
		}
	}
	return newest
}

// damaged reports whether a voter has lost records that the merge would use. Those of an older ballot do not matter.
func (e *Election) damaged(span *Span, v *Voter, response func(*Voter) []kv.Holding) bool {
	h := span.usable(response(v))
	return h != nil && span.intact(response(v)) == nil && !e.newestIntact(span, response).Newer(h.Deed.Filled)
}

// damagedReplicas returns the replicas of a span that are damaged in that sense.
func (e *Election) damagedReplicas(span *Span, response func(*Voter) []kv.Holding) []*Voter {
	return slices.DeleteFunc(slices.Clone(e.Voters), func(v *Voter) bool { return !span.isReplica(v.Member) || !e.damaged(span, v, response) })
}

// reportsDamage reports whether a server has said that its records of a span are damaged, whatever their ballot.
func (e *Election) reportsDamage(span *Span, m kv.Member) bool {
	v := e.voter(m)
	if v == nil {
		return false
	}
	h := cmp.Or(span.holdingFrom(v.granted), span.holdingFrom(v.Seen))
	return h != nil && h.Damaged
}

// keepRefillable removes the spans in which this server's store still has unreadable data.
func (e *Election) keepRefillable() error {
	spans := len(e.Spans)
	e.limitTo(slices.DeleteFunc(e.Spans, func(span *Span) bool {
		return e.reportsDamage(span, e.Voters[0].Member) && !e.Node.owner.replica.Refillable(span.Arc)
	}))
	if len(e.Spans) < spans {
		return errUnprepared
	}
	return nil
}

// salvage takes the place of the merge if a forced election has too few intact replicas. A damaged replica may have the
// only copy of a write, and an intact one of an older ballot may have what the damaged one has lost. The span therefore
// continues with the newest record of each key among them (mutant DamagedDiscarded).
func (e *Election) salvage(ctx context.Context, span *Span, damaged []*Voter) error {
	newest := e.newestIntact(span, promised)
	var sources []*Voter
	for _, v := range damaged {
		if span.usable(v.granted).Unreadable {
			return errlike.New(kv.ErrConsistency, "%s has not removed its corrupt blocks yet, which may hide intact records; "+
				"try again, or stop that server to continue without it", v.Addr)
		}
		span.damaged = append(span.damaged, v.Addr)
		span.salvaged = span.salvaged || span.usable(v.granted).Deed.Filled.Newer(newest)
		if !mutant.DamagedDiscarded.On() {
			sources = append(sources, v)
		}
	}
	for _, v := range e.Voters {
		if h := span.intact(v.granted); h != nil && h.Deed.Filled == newest {
			sources = append(sources, v)
		}
	}
	// A replica that has missed a purge of tombstones would bring deleted keys back. But it may have the last copy of
	// a write, so it is used wherever older copies are wanted, and otherwise as the last resort.
	missedPurge := func(v *Voter) bool { return span.newest.Synced.Newer(span.usable(v.granted).Deed.Filled) }
	if current := slices.DeleteFunc(slices.Clone(sources), missedPurge); len(current) > 0 && !e.wantsOlderCopies() {
		sources = current
	}
	if !slices.Contains(sources, e.Voters[0]) {
		if err := e.discardOwn(ctx, span, sources); err != nil {
			return err
		}
	}
	for _, v := range sources {
		if v == e.Voters[0] {
			continue
		}
		if err := e.take(ctx, span, v, reconcile.TakeNewer); err != nil {
			return err
		}
	}
	return nil
}

// discardOwn removes the obsolete local records before a salvage. They count again if the election fails, so an intact
// source replaces them if there is one.
func (e *Election) discardOwn(ctx context.Context, span *Span, sources []*Voter) error {
	if from := source(sources, func(v *Voter) *kv.Holding { return span.intact(v.granted) }); from != nil {
		return e.take(ctx, span, from, reconcile.TakeAll)
	}
	return e.Node.owner.clear(ctx, span.Arc, e.Ballot)
}

// keepRefilled ends the local damage in the merged spans, and removes those in which the merge has met more corruption.
// The election must go on to store and report its result, because the store no longer shows what a salvage has lost.
func (e *Election) keepRefilled() (err error) {
	var kept []*Span
	for _, span := range e.Spans {
		if failed := e.Node.owner.replica.EndRefillBy(e.Ballot, span.Arc); failed != nil {
			err = fmt.Errorf("%w: %v", errUnprepared, failed)
			continue
		}
		kept = append(kept, span)
	}
	e.limitTo(kept)
	return err
}

// maxSalvageWait exceeds the longest delay between a store's attempts to remove a corrupt block.
const maxSalvageWait = time.Minute

// awaitRefillable waits until the store has removed the unreadable data in some key ranges. A full store may
// be unable to, so it gets little time.
func (o *Owner) awaitRefillable(ctx context.Context, arcs []ring.Arc) {
	patience := maxSalvageWait
	if errors.Is(o.replica.Store.Writable(), kv.ErrStoreFull) {
		patience = o.Config.RingTimeout
	}
	ctx, cancel := o.Runtime.WithTimeout(ctx, patience)
	defer cancel()
	for _, arc := range arcs {
		// Bound: ctx has a deadline.
		for !o.replica.Refillable(arc) && ctx.Err() == nil {
			_ = o.Runtime.Sleep(ctx, o.Config.MinTimeout)
		}
	}
}

// dropLost gives up the spans that this server still holds, although another owner was elected meanwhile and too few
// replicas are intact to win them back. Those replicas respond, so nothing else would report the keys as unavailable,
// and an operator could not recover them.
func (e *Election) dropLost() {
	if mutant.DamagedRangeHeld.On() {
		return
	}
	for _, span := range e.Spans {
		for _, rng := range e.Node.owner.Ranges.of(e.Node, span.Arc) {
			if span.newest.Settled.Newer(rng.Ballot) && !e.reachable(span) && len(e.damagedReplicas(span, surveyed)) > 0 {
				e.Node.owner.Ranges.drop(rng.Arc, rng.Ballot)
			}
		}
	}
}
