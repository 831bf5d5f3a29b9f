package owner

import (
	"errors"
	"slices"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// computeSpans cuts the arcs into spans, wherever a promise of a voter ends. For each span it finds the newest promise, and
// adds the members that this names to the voters.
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

// withCurrentAddrs returns a group with the addresses at which its members have answered.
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

// cut makes a span end at a place.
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

// holdingFrom returns the holding of one voter that covers the span, nil if the voter was not asked about it. If the
// holding has a larger arc, its Summary is of all of that.
func (q *Span) holdingFrom(holdings []kv.Holding) *kv.Holding {
	for i := range slices.Backward(holdings) {
		if holdings[i].Deed.Arc.Contains(q.Arc.Through) {
			return &holdings[i]
		}
	}
	return nil
}

func (c *Election) every(f func(q *Span) bool) bool {
	return !slices.ContainsFunc(c.Spans, func(q *Span) bool { return !f(q) })
}

// narrow leaves out the parts of the arcs that the ring has given to other nodes since the election began: there the
// present owner goes on. They stay out if the ring gives them back, as nobody has copied their records meanwhile.
func (c *Election) narrow() {
	var arcs []ring.Arc
	for _, arc := range c.arcs {
		arcs = append(arcs, arc.Overlap(c.Node.Snap.Load().Arc)...)
	}
	c.arcs = arcs
}

// keepSpans removes the spans that the node cannot get, as can says, and returns the reasons.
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

// learn updates the span's newest promise from a voter's promise.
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
