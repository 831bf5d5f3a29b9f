package owner

import (
	"context"
	"slices"

	"github.com/chordkv/chord/internal/contract/forced"
	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/internal/replica"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// This file tells which disks a forced election has missed, and when one of them has left the abandoned history. From
// that, peers conclude that the election has lost nothing after all; see forced.Loss.

// loss returns forced.Election.Loss. No replay brings back corrupt records, and none is enough if the election does not
// know whom it has missed.
func (e *Election) loss() *forced.Loss {
	if !e.Node.owner.Config.PeerToPeer || e.force < guarded {
		return nil
	}
	loss := &forced.Loss{Ballot: e.Ballot}
	for _, span := range e.Spans {
		if !span.givesUp {
			continue
		}
		missed := slices.DeleteFunc(slices.Concat(span.newest.Group, span.newest.Before), func(m kv.Member) bool {
			return kv.Has(span.group, m)
		})
		if len(missed) == 0 || span.salvaged || len(span.damaged) > 0 {
			return nil
		}
		loss.Arcs = append(loss.Arcs, span.Arc)
		for _, m := range missed {
			loss.Missed = append(loss.Missed, forced.DiskOf(m))
		}
	}
	loss.Missed = slices.Compact(slices.Sorted(slices.Values(loss.Missed)))
	return loss
}

// Rejoined implements forced.Ring. A server stores a result of the election's lineage, or of a later one, only after it
// has set its abandoned records aside, and then rejects the old lineage for good. Having no records is not enough,
// because an abandoned owner could fill the server later (mutant RejoinedUnchecked).
func (o *Owner) Rejoined(ctx context.Context, loss *forced.Loss) bool {
	winner := kv.Lineage{Forced: loss.Ballot.Epoch, By: loss.Ballot.Owner}
	rejoined := true
	for _, arc := range loss.Arcs {
		for _, own := range o.replica.Promises.Within(arc) {
			lineage := replica.LineageOf(&own)
			if lineage.Forced >= winner.Forced && !winner.Abandons(lineage) {
				continue
			}
			rejoined = mutant.RejoinedUnchecked.On()
			if own.Filled.IsZero() || !kv.Has(own.Group, o.replica.Self()) {
				_ = o.learnLineage(ctx, own) // The caller asks again.
			}
		}
	}
	return rejoined
}

// learnLineage asks the ring's owner of a key range for the result of its election. Neither repair nor the sweep brings
// that result to a server that has handed the range over, and has no records in it.
func (o *Owner) learnLineage(ctx context.Context, own kv.Promise) error {
	owner, err := o.ring.Locate(ctx, own.Arc.Through, ring.Ref{})
	if err != nil {
		return err
	}
	resp, err := o.replica.CallGrant(ctx, kv.Member{Addr: owner.Self.Addr}, kv.Ballot{}, []ring.Arc{own.Arc})
	if err != nil {
		return err
	}
	var results []kv.Promise
	for _, h := range resp.Holdings {
		if replica.Abandons(&h.Deed, &own) {
			results = append(results, replica.ResultOf(h.Deed, h.Deed.Arc))
		}
	}
	return o.replica.Learn(ctx, results...)
}
