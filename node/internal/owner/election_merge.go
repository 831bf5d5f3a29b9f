package owner

import (
	"context"
	"slices"

	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/internal/reconcile"
	"github.com/chordkv/chord/node/internal/replica"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// This file gives the candidate the newest records, which corresponds to choosing the value after phase 1 of Paxos.
// The keys are unavailable during the merge, so the candidate gets most records earlier. It normally gets them through a
// handover (handover.go). CatchUp is for the cases in which no server can fill the candidate.

// CatchUp copies a span's records from the voter that has the newest ones. It only shortens the merge. The voter has
// promised nothing yet, so its records may change or disappear at any time. Two rules keep the copies from doing harm:
//
//   - A server that already has the records of the newest ballot copies nothing. Later elections trust such a store,
//     and would take whatever it has copied for records that it accepted under that ballot (mutant FetchedFromAll).
//   - The server promises the new ballot before it copies. Otherwise an older owner could read the copies as its own
//     records, and another candidate could write to the store at the same time (mutant FetchUnpromised).
func (e *Election) CatchUp(ctx context.Context, span *Span) error {
	o := e.Node.owner
	from := span.seenSource(e.Voters)
	if from == nil || from == e.Voters[0] || span.handedOver || e.givesUpAll(span) {
		return nil
	}
	newest := span.holdingFrom(from.Seen).Deed.Filled
	haveNewest := func() bool {
		upToDate := func(promise kv.Promise) bool { return !newest.Newer(promise.Filled) }
		return slices.ContainsFunc(o.replica.Promises.Within(span.Arc), upToDate) && !mutant.FetchedFromAll.On()
	}
	if haveNewest() {
		return nil
	}
	if !mutant.FetchUnpromised.On() {
		if err := o.replica.Promise(e.Ballot, []ring.Arc{span.Arc}); err != nil {
			return err
		}
	}
	if haveNewest() {
		// An owner synchronized this store just before the promise, so there is nothing to copy. The store may now have
		// records that the voter lacks.
		return nil
	}
	// The result of a forced election may have arrived since the survey, and the local records would then be its own.
	abandonsSource := func(own kv.Promise) bool { return replica.Abandons(&own, &span.holdingFrom(from.Seen).Deed) }
	if slices.ContainsFunc(o.replica.Promises.Within(span.Arc), abandonsSource) && !mutant.AbandonedMerged.On() && !mutant.BallotOutranks.On() {
		return replica.ErrAbandoned
	}
	r := reconcile.Comparison{
		Replica: o.replica, Peer: from.Member, By: e.Ballot, Direction: reconcile.TakeNewer, Urgent: e.urgent,
	}
	// This server rejects the owner's writes, so each pass copies the writes that were made during the previous one. If
	// the passes do not shrink quickly, they stop pausing for clients. The merge copies whatever is left in the end.
	previous := 0
	for pass := range o.Config.MaxAttempts {
		r.Received = 0
		if err := e.pull(ctx, &r, span.Arc); err != nil || o.few(r.Received) {
			return err
		}
		r.Hurry = r.Hurry || (pass > 0 && r.Received > previous/4)
		previous = r.Received
	}
	return nil
}

// urgent reports whether clients are waiting for this election, because no other server is serving the keys.
func (e *Election) urgent() bool {
	return !slices.ContainsFunc(e.owners, func(promise kv.Promise) bool {
		return !e.Node.owner.Suspected(kv.RefOf(promise.Group[0]))
	})
}

// source returns the voter whose records belong to the newest ballot (Promise.Filled), or nil if no voter has records.
// Among several such voters, it prefers the first in the list (this server), and then the ballot's owner, because any
// other replica may have missed many writes. The function argument returns a voter's state.
func source(voters []*Voter, of func(*Voter) *kv.Holding) (best *Voter) {
	for _, v := range voters {
		h := of(v)
		if h == nil || h.Deed.Filled.IsZero() {
			continue
		}
		owns := len(h.Deed.Group) > 0 && h.Deed.Group[0].Is(v.Member)
		switch {
		case best == nil, h.Deed.Filled.Newer(of(best).Deed.Filled):
			best = v
		case owns && best != voters[0] && h.Deed.Filled == of(best).Deed.Filled:
			best = v
		}
	}
	return best
}

// seenSource is source for the responses to the survey.
func (span *Span) seenSource(voters []*Voter) *Voter {
	return source(voters, func(v *Voter) *kv.Holding { return span.intact(v.Seen) })
}

// merge makes the local store hold the newest records among the voters that have promised the ballot. It uses only the
// voters with the newest Promise.Filled, as Paxos uses only the value with the highest accepted ballot. Each of those
// voters may have missed some writes, so the highest version of each key wins among them. They all got their records
// from one owner, whose versions are in write order.
//
// Versions must not be compared across ballots. A deposed owner may have left a write that no quorum stored, with a
// higher version than the value that the next owner has decided. That write would replace an acknowledged value (mutant
// NewestWins).
func (e *Election) merge(ctx context.Context, span *Span) error {
	if e.reopens(span) {
		return e.startEmpty(ctx, span)
	}
	if e.takesOlderCopy(span) {
		if err := e.retirePartial(ctx, span); err != nil {
			return err
		}
	}
	if damaged := e.damagedReplicas(span, promised); len(damaged) > 0 && !e.majority(span, promised) {
		return e.salvage(ctx, span, damaged)
	}
	has := func(v *Voter) *kv.Holding { return span.intact(v.granted) }
	from := source(e.Voters, has)
	if from == nil {
		return errlike.New(kv.ErrConsistency, "no replica has the data of key range %v", span.Arc)
	}
	newest := has(from)
	// If the local records belong to an older ballot, replace them all. This also deletes keys that only they contain.
	if from != e.Voters[0] {
		how := reconcile.TakeAll
		if e.damaged(span, e.Voters[0], promised) { // A write that the source has missed may be intact only here.
			how = reconcile.TakeNewer
		}
		if err := e.take(ctx, span, from, how); err != nil {
			return err
		}
	}
	for _, v := range e.Voters[1:] {
		h := has(v)
		if v == from || h == nil {
			continue
		}
		if h.Deed.Filled != newest.Deed.Filled && !mutant.NewestWins.On() {
			continue
		}
		if h.Deed.Arc == newest.Deed.Arc && h.Summary == newest.Summary {
			continue
		}
		if err := e.take(ctx, span, v, reconcile.TakeNewer); err != nil {
			return err
		}
	}
	return nil
}

// take copies the records of a span from a voter that has promised the ballot.
func (e *Election) take(ctx context.Context, span *Span, v *Voter, how reconcile.Direction) error {
	r := reconcile.Comparison{Replica: e.Node.owner.replica, Peer: v.Member, By: e.Ballot, Direction: how, Hurry: true}
	if err := e.pull(ctx, &r, span.Arc); err != nil {
		return err
	}
	return e.checkVoter(ctx, v, span)
}

// checkVoter verifies that a voter still has the store with which it promised. A comparison reads hashes from whichever
// server is at the voter's address. If that server has restarted with an empty or older disk, the comparison finds
// nothing to copy, and the merge would miss the voter's writes (mutant VoterUnchecked). A newer promise fails the check
// too, because the voter may have made it after such a restart. So does corruption that the comparison has met
// (mutant DamagedMerged).
func (e *Election) checkVoter(ctx context.Context, v *Voter, span *Span) error {
	if mutant.VoterUnchecked.On() {
		return nil
	}
	now, err := e.Node.owner.replica.CallGrant(ctx, v.Member, kv.Ballot{}, []ring.Arc{span.Arc})
	if err != nil {
		return err
	}
	for _, h := range now.Holdings {
		switch {
		case h.Deed.Promised.Newer(e.Ballot):
			e.Node.owner.replica.Promises.Observe(h.Deed.Promised.Epoch)
			return kv.Superseded(h.Deed.Promised)
		case h.Deed.Promised != e.Ballot:
			return errlike.New(kv.ErrConsistency, "%s has lost its promise for key range %v during the election", v.Addr, span.Arc)
		case h.Damaged && !e.reportsDamage(span, v.Member) && !mutant.DamagedMerged.On():
			return errlike.New(errUnprepared, "%s: %v", v.Addr, errDamaged)
		}
	}
	return nil
}
