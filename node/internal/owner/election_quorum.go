package owner

import (
	"errors"
	"fmt"
	"slices"

	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/internal/replica"
	"github.com/chordkv/chord/node/kv"
)

// quorum reports whether the election may proceed for a span, given the voters' responses to the survey or to phase 1.
// In a forced election, one replica or older copy is enough, and a span that is reopened needs only the candidate.
func (e *Election) quorum(span *Span, response func(*Voter) []kv.Holding) bool {
	switch {
	case !e.forced():
		return e.majority(span, response)
	case e.reopens(span):
		return span.holdingFrom(response(e.Voters[0])) != nil
	case e.takesOlderCopy(span):
		return slices.ContainsFunc(e.Voters, func(v *Voter) bool { return e.hasOlderCopy(span, response(v)) })
	}
	return e.survives(span, response)
}

// majority reports whether a majority of the span's newest replica set has responded. Enough of its members must have
// disks that are neither rolled back nor damaged (see halfUpToDate).
//
// While a change of the replica set is unfinished, a quorum also needs a majority of the previous set. The election
// that began the change may have failed before the previous set learned of it. That set may then have elected another
// owner, whose writes the new set has never seen (mutant OneMajority).
func (e *Election) majority(span *Span, response func(*Voter) []kv.Holding) bool {
	f := func(v *Voter) bool { return span.holdingFrom(response(v)) != nil }
	is := func(m kv.Member) bool {
		return slices.ContainsFunc(e.Voters, func(v *Voter) bool { return v.Is(m) && f(v) })
	}
	promise := &span.newest
	// A forced election leaves no previous set to fall back on, and may have failed before it had filled the new one.
	if replica.LineageOf(promise).Forced != 0 && !e.survives(span, response) {
		return false
	}
	if e.newestIntact(span, response).IsZero() && len(e.damagedReplicas(span, response)) > 0 {
		return false
	}
	vouches := func(v *Voter) bool { return f(v) && !e.damaged(span, v, response) }
	most := func(group []kv.Member) bool { return kv.Most(group, is) && e.halfUpToDate(span, group, vouches) }
	return most(promise.Group) && (len(promise.Before) == 0 || most(promise.Before) || mutant.OneMajority.On())
}

// reachable reports whether a quorum of the span's replicas has responded to the survey.
func (e *Election) reachable(span *Span) bool {
	return e.quorum(span, surveyed)
}

// granted reports whether a quorum of the span's replicas has promised the ballot.
func (e *Election) granted(span *Span) bool {
	return e.quorum(span, promised)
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
	response := promised
	if e.Ballot.IsZero() {
		response = surveyed
	}
	damaged := func(m kv.Member) bool { return there(m) && e.damaged(span, e.voter(m), response) }
	if len(span.newest.Before) > 0 && kv.Most(span.newest.Group, func(m kv.Member) bool { return there(m) && !damaged(m) }) {
		noQuorum.Keep = span.newest.Before
	}
	var errs []error
	for _, m := range noQuorum.Keep {
		if damaged(m) {
			noQuorum.Damaged = append(noQuorum.Damaged, m)
			errs = append(errs, fmt.Errorf("%s: %w", m.Addr, errDamaged))
		}
		if there(m) {
			continue
		}
		noQuorum.Missed = append(noQuorum.Missed, m)
		for _, v := range e.Voters {
			if v.Addr == m.Addr && v.err != nil {
				errs = append(errs, v.err)
			} else if v.Is(m) && span.outdated(v) {
				errs = append(errs, fmt.Errorf("%s: %w", m.Addr, errOutdated))
				if h := span.holdingFrom(response(v)); h != nil { // see reportOutdatedVoters
					e.Node.owner.reportOutdated(m, span.Arc, *h)
				}
			}
		}
	}
	noQuorum.Err = errors.Join(errs...)
	return noQuorum
}
