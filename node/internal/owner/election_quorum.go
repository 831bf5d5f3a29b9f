package owner

import (
	"errors"
	"fmt"
	"slices"

	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
)

// quorum reports whether the voters for which f is true form a quorum for a span. A quorum is a majority of the newest
// replica set, with enough members that are not outdated (see halfUpToDate). In a forced election, one replica is
// enough.
//
// While a change of the replica set is unfinished, a quorum also needs a majority of the previous set. The election
// that began the change may have failed before the previous set learned of it. That set may then have elected another
// owner, whose writes the new set has never seen (mutant OneMajority).
func (c *Election) quorum(q *Span, f func(v *Voter) bool) bool {
	is := func(m kv.Member) bool {
		return slices.ContainsFunc(c.Voters, func(v *Voter) bool { return v.Is(m) && f(v) })
	}
	d := &q.newest
	if c.forced {
		return slices.ContainsFunc(slices.Concat(d.Group, d.Before), is)
	}
	most := func(group []kv.Member) bool { return kv.Most(group, is) && c.halfUpToDate(q, group, f) }
	return most(d.Group) && (len(d.Before) == 0 || most(d.Before) || mutant.OneMajority.On())
}

// reachable reports whether a quorum of the span's replicas has responded to the survey.
func (c *Election) reachable(q *Span) bool {
	return c.quorum(q, func(v *Voter) bool { return q.holdingFrom(v.Seen) != nil })
}

// granted reports whether a quorum of the span's replicas has promised the ballot.
func (c *Election) granted(q *Span) bool {
	return c.quorum(q, func(v *Voter) bool { return q.holdingFrom(v.granted) != nil })
}

// noQuorumError returns the error for a span without a quorum. The error names the replica set that lacks a majority,
// its missing replicas, and why each of them is missing. Outdated replicas are also reported through Events.Outdated.
func (c *Election) noQuorumError(q *Span) error {
	e := &kv.ClosedError{Arc: q.Arc, Keep: q.newest.Group}
	there := func(m kv.Member) bool {
		return slices.ContainsFunc(c.Voters, func(v *Voter) bool {
			if !v.Is(m) || q.outdated(v) {
				return false
			}
			surveyOnly := c.Ballot.IsZero()
			return q.holdingFrom(v.granted) != nil || (surveyOnly && q.holdingFrom(v.Seen) != nil)
		})
	}
	if len(q.newest.Before) > 0 && kv.Most(q.newest.Group, there) {
		e.Keep = q.newest.Before
	}
	var errs []error
	for _, m := range e.Keep {
		if there(m) {
			continue
		}
		e.Missed = append(e.Missed, m)
		for _, v := range c.Voters {
			if v.Addr == m.Addr && v.err != nil {
				errs = append(errs, v.err)
			} else if v.Is(m) && q.outdated(v) {
				errs = append(errs, fmt.Errorf("%s: %w", m.Addr, errOutdated))
				c.Node.owner.reportOutdated(m, q.Arc)
			}
		}
	}
	e.Err = errors.Join(errs...)
	return e
}
