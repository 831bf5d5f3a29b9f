package owner

import (
	"context"
	"errors"
	"slices"

	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/internal/contract/forced"
	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/internal/replica"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// This file has the steps in which a forced election differs from an ordinary one. recover.go decides when one runs.

// force says on whose authority an election proceeds without a quorum.
type force uint8

const (
	unforced force = iota
	// unguarded is Config.ForgetDead alone. The candidate may be isolated, so it needs a surviving replica, and its
	// result ranks by its ballot.
	unguarded
	// guarded is Config.ForgetDead on a server that reaches most of its neighbors. The election may reopen a range
	// empty, and its result outranks whatever the missing replicas do (lineage.go).
	guarded
	// ordered is like guarded, but an operator vouches that the missing replicas are gone.
	ordered
)

func (e *Election) forced() bool { return e.force != unforced }

func surveyed(v *Voter) []kv.Holding { return v.Seen }

func promised(v *Voter) []kv.Holding { return v.granted }

// isReplica reports whether a server is in the span's newest replica set, or in the set that it is replacing.
func (span *Span) isReplica(m kv.Member) bool {
	return kv.Has(span.newest.Group, m) || kv.Has(span.newest.Before, m)
}

// survives reports whether a replica of the span has responded, and either a replica or the candidate has records.
func (e *Election) survives(span *Span, response func(*Voter) []kv.Holding) bool {
	return slices.ContainsFunc(e.Voters, func(v *Voter) bool {
		if !span.isReplica(v.Member) || span.holdingFrom(response(v)) == nil {
			return false
		}
		return span.usable(response(v)) != nil || span.usable(response(e.Voters[0])) != nil
	})
}

// lost reports whether the survey has found no replica of the span. A replica that responds but cannot vote, for
// example because it is still starting, is not lost.
func (e *Election) lost(span *Span) bool {
	return !e.survives(span, surveyed) && !slices.ContainsFunc(e.Voters, func(v *Voter) bool {
		return span.isReplica(v.Member) && errors.Is(v.err, kv.ErrNotReady)
	})
}

// givesUpAll reports whether the election proceeds without any replica of the span.
func (e *Election) givesUpAll(span *Span) bool {
	allowed := slices.ContainsFunc(e.mayReopen, func(arc ring.Arc) bool { return arc.Contains(span.Arc.Through) })
	return allowed && e.lost(span)
}

// reopens reports whether the election starts the span empty.
func (e *Election) reopens(span *Span) bool {
	if mutant.ReopenSurvived.On() {
		return e.force >= guarded
	}
	return e.givesUpAll(span) && !e.takesOlderCopy(span) && !mutant.ReopenNever.On()
}

var (
	errCutOff    = errlike.New(kv.ErrConsistency, "this server does not reach most of its neighbors")
	errRejoining = errlike.New(kv.ErrSuperseded, "this virtual node is not the owner yet: its server was cut off, and is reconnecting to the ring")
)

// checkGuard follows the survey of a guarded election. It polls the neighbors once more, because the network may have
// failed since the last poll. It also leaves the spans that have a quorum after all to an ordinary election.
func (e *Election) checkGuard(ctx context.Context) error {
	o := e.Node.owner
	var kept []*Span
	for _, span := range e.Spans {
		if !e.majority(span, surveyed) {
			kept = append(kept, span)
			continue
		}
		// The ordinary survey asks fewer servers, and may not find this replica set by itself.
		_ = o.replica.Settle(ctx, kv.Member{}, []kv.Promise{replica.ResultOf(span.newest, span.Arc)})
	}
	o.pollNeighbors(ctx)
	if !o.mayGiveUp() {
		return errCutOff
	}
	e.limitTo(slices.DeleteFunc(kept, e.postponed))
	return nil
}

// startEmpty takes the place of the merge in a span that is reopened. The store may have records from a time when this
// server was a replica. They could bring deleted keys back, so they are set aside (mutant ReopenStale).
func (e *Election) startEmpty(ctx context.Context, span *Span) error {
	o := e.Node.owner
	if mutant.ReopenStale.On() {
		return nil
	}
	if err := o.replica.Retire(ctx, span.Arc, kv.Lineage{}, func(own kv.Promise) bool { return own.Promised == e.Ballot }); err != nil {
		return err
	}
	return o.clear(ctx, span.Arc, e.Ballot)
}

// reportForced passes the spans in which the election gives up a majority to a hook, which may be nil.
func (e *Election) reportForced(report func(forced.Election)) {
	var event forced.Election
	for _, span := range e.Spans {
		switch {
		case !span.givesUp:
			continue
		case e.reopens(span):
			event.Reopened = append(event.Reopened, span.Arc)
		default:
			event.Continued = append(event.Continued, span.Arc)
		}
		if e.takesOlderCopy(span) {
			event.Older = append(event.Older, span.Arc)
		}
		if span.salvaged {
			event.Salvaged = append(event.Salvaged, span.Arc)
		}
		event.Damaged = slices.Compact(slices.Sorted(slices.Values(append(event.Damaged, span.damaged...))))
		for _, m := range slices.Concat(span.newest.Group, span.newest.Before) {
			if !kv.Has(span.group, m) && !slices.Contains(event.Missed, m.Addr) {
				event.Missed = append(event.Missed, m.Addr)
			}
		}
	}
	if report != nil && len(event.Reopened)+len(event.Continued) > 0 {
		event.Loss = e.loss()
		report(event)
	}
}
