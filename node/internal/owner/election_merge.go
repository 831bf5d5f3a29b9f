package owner

import (
	"context"
	"slices"

	"github.com/chordkv/chord/internal/errlike"
	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/internal/reconcile"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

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
	haveNewest := func() bool {
		upToDate := func(d kv.Promise) bool { return !newest.Newer(d.Filled) }
		return slices.ContainsFunc(o.replica.Promises.Within(q.Arc), upToDate) && !mutant.FetchedFromAll.On()
	}
	if haveNewest() {
		return nil
	}
	if !mutant.FetchUnpromised.On() {
		if err := o.replica.Promise(c.Ballot, []ring.Arc{q.Arc}); err != nil {
			return err
		}
	}
	if haveNewest() {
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
		h := of(v)
		if h == nil || h.Deed.Filled.IsZero() {
			continue
		}
		if best == nil || h.Deed.Filled.Newer(of(best).Deed.Filled) {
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
		if v == from || h == nil {
			continue
		}
		if h.Deed.Filled != newest.Deed.Filled && !mutant.NewestWins.On() {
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
