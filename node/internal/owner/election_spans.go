package owner

import (
	"errors"
	"slices"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// Key ranges split and merge as servers join and leave, and each voter may have seen a different part of that history.
// An election therefore divides its key ranges into spans, and decides each span separately under the same ballot.

// computeSpans rebuilds the spans from all responses so far. It cuts the key ranges at every boundary of a voter's
// promise, finds the newest election result for each span, and adds the replicas that this result names to the voters.
// In this way, a candidate follows the chain of replica sets from any old set to the current one.
func (c *Election) computeSpans() {
	c.Spans = nil
	for _, arc := range c.arcs {
		c.Spans = append(c.Spans, &Span{Arc: arc})
	}
	for _, v := range c.Voters {
		for _, h := range slices.Concat(v.Seen, v.granted) {
			c.cut(h.Deed.Arc.After)
			c.cut(h.Deed.Arc.Through)
		}
	}
	for _, q := range c.Spans {
		for _, v := range c.Voters {
			for _, h := range []*kv.Holding{q.holdingFrom(v.Seen), q.holdingFrom(v.granted)} {
				if h == nil {
					continue
				}
				c.Node.owner.replica.Promises.Observe(h.Deed.Promised.Epoch)
				q.learn(&h.Deed)
			}
		}
		q.newest.Group, q.newest.Before = c.withCurrentAddrs(q.newest.Group), c.withCurrentAddrs(q.newest.Before)
		for _, m := range slices.Concat(q.newest.Group, q.newest.Before) {
			c.addVoter(m)
		}
	}
}

// withCurrentAddrs returns a copy of a replica set with the addresses at which its members have responded.
func (c *Election) withCurrentAddrs(group []kv.Member) []kv.Member {
	group = slices.Clone(group)
	for i, m := range group {
		for _, v := range c.Voters {
			if v.Is(m) && v.Seen != nil {
				group[i] = v.Member
			}
		}
	}
	return group
}

// cut splits the span that contains a ring position, so that a span ends at that position.
func (c *Election) cut(at ring.ID) {
	for i, q := range c.Spans {
		if ring.Between(q.Arc.After, at, q.Arc.Through) {
			rest := &Span{Arc: ring.Arc{After: at, Through: q.Arc.Through}}
			q.Arc.Through = at
			c.Spans = slices.Insert(c.Spans, i+1, rest)
			return
		}
	}
}

// holdingFrom returns the latest of a voter's holdings that covers the span, or nil if there is none. The holding may
// cover more than the span, and its Summary then describes the larger range.
func (q *Span) holdingFrom(holdings []kv.Holding) *kv.Holding {
	for i := range slices.Backward(holdings) {
		if holdings[i].Deed.Arc.Contains(q.Arc.Through) {
			return &holdings[i]
		}
	}
	return nil
}

// every reports whether f is true of all spans.
func (c *Election) every(f func(q *Span) bool) bool {
	return !slices.ContainsFunc(c.Spans, func(q *Span) bool { return !f(q) })
}

// narrow removes the keys that the ring has assigned to other virtual nodes since the election began. Their current
// owner continues to serve them. They stay out of this election even if the ring assigns them back, because their
// records have not been copied.
func (c *Election) narrow() {
	var arcs []ring.Arc
	for _, arc := range c.arcs {
		arcs = append(arcs, arc.Overlap(c.Node.Snap.Load().Arc)...)
	}
	c.arcs = arcs
}

// keepSpans continues the election with the spans that pass a quorum test. It returns an error for each span that it
// removes.
func (c *Election) keepSpans(can func(*Span) bool) error {
	var errs []error
	var kept []*Span
	for _, q := range c.Spans {
		if can(q) {
			kept = append(kept, q)
		} else {
			errs = append(errs, c.noQuorumError(q))
		}
	}
	c.limitTo(kept)
	return errors.Join(errs...)
}

// limitTo continues the election with only the given spans.
func (c *Election) limitTo(spans []*Span) {
	c.Spans, c.arcs = spans, nil
	for _, q := range spans {
		c.arcs = append(c.arcs, q.Arc)
	}
}

// learn updates the span's newest election result from a voter's promise. Two voters can know the same result at
// different stages. In that case, learn keeps the later stage: a change of the replica set is complete if any voter
// says so, and the newest Synced ballot wins.
func (q *Span) learn(d *kv.Promise) {
	switch {
	case d.Settled.Newer(q.newest.Settled):
		q.newest = *d
	case d.Settled == q.newest.Settled:
		known := q.newest
		if len(d.Before) == 0 {
			q.newest = *d
		}
		if !known.Synced.Newer(d.Synced) {
			known = *d
		}
		q.newest.Synced, q.newest.SyncedMembers = known.Synced, known.SyncedMembers
	}
}
