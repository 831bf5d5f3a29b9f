package owner

import (
	"errors"
	"fmt"
	"slices"

	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
)

// quorum reports whether the voters for which f is true form a quorum for a span. A quorum is a majority of the newest
// replica set, and enough of its members must have disks that were not rolled back (see halfUpToDate). In a forced
// election, one replica is enough.
//
// While a change of the replica set is unfinished, a quorum also needs a majority of the previous set. The election
// that began the change may have failed before the previous set learned of it. That set may then have elected another
// owner, whose writes the new set has never seen (mutant OneMajority).
func (e *Election) quorum(span *Span, f func(v *Voter) bool) bool {
	is := func(m kv.Member) bool {
		return slices.ContainsFunc(e.Voters, func(v *Voter) bool { return v.Is(m) && f(v) })
	}
	promise := &span.newest
	if e.forced {
		return slices.ContainsFunc(slices.Concat(promise.Group, promise.Before), is)
	}
	most := func(group []kv.Member) bool { return kv.Most(group, is) && e.halfUpToDate(span, group, f) }
	return most(promise.Group) && (len(promise.Before) == 0 || most(promise.Before) || mutant.OneMajority.On())
}

// reachable reports whether a quorum of the span's replicas has responded to the survey.
func (e *Election) reachable(span *Span) bool {
	return e.quorum(span, func(v *Voter) bool { return span.holdingFrom(v.Seen) != nil })
}

// granted reports whether a quorum of the span's replicas has promised the ballot.
func (e *Election) granted(span *Span) bool {
	return e.quorum(span, func(v *Voter) bool { return span.holdingFrom(v.granted) != nil })
}

// noQuorumError returns the error for a span without a quorum. The error names the replica set that lacks a majority,
// its missing replicas, and why each of them is missing. Outdated replicas are also reported through Events.Outdated.
func (e *Election) noQuorumError(span *Span) error {
	noQuorum := &kv.ClosedError{Arc: span.Arc, Keep: span.newest.Group}
	there := func(m kv.Member) bool {
		return slices.ContainsFunc(e.Voters, func(v *Voter) bool {
			if !v.Is(m) || span.outdated(v) {
				return false
			}
			surveyOnly := e.Ballot.IsZero()
			return span.holdingFrom(v.granted) != nil || (surveyOnly && span.holdingFrom(v.Seen) != nil)
		})
	}
	if len(span.newest.Before) > 0 && kv.Most(span.newest.Group, there) {
		noQuorum.Keep = span.newest.Before
	}
	var errs []error
	for _, m := range noQuorum.Keep {
		if there(m) {
			continue
		}
		noQuorum.Missed = append(noQuorum.Missed, m)
		for _, v := range e.Voters {
			if v.Addr == m.Addr && v.err != nil {
				errs = append(errs, v.err)
			} else if v.Is(m) && span.outdated(v) {
				errs = append(errs, fmt.Errorf("%s: %w", m.Addr, errOutdated))
				e.Node.owner.reportOutdated(m, span.Arc)
			}
		}
	}
	noQuorum.Err = errors.Join(errs...)
	return noQuorum
}
