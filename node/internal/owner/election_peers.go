package owner

import (
	"context"
	"slices"

	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
)

// Most peers return with their disks. With Config.PeerToPeer, a forced election therefore gives up less readily.

// postponed reports whether a guarded election must leave a span unavailable, although the guard holds.
func (e *Election) postponed(span *Span) bool {
	return e.Node.owner.Config.PeerToPeer && (e.alone(span) || e.awaitsData(span) || e.mayOutrankQuorum(span))
}

// alone reports whether the candidate reaches nobody, and a replica has vanished without an announcement. The guard
// misses a replica that it had forgotten while other neighbors still responded (mutant AloneForces).
func (e *Election) alone(span *Span) bool {
	o := e.Node.owner
	if slices.ContainsFunc(e.Voters[1:], func(v *Voter) bool { return v.Seen != nil }) || mutant.AloneForces.On() {
		return false
	}
	vanished := func(addr string) bool { return addr != o.Address && !o.neighbors.announced(addr) }
	if len(span.newest.Group) == 0 { // Any server may be a replica.
		return slices.ContainsFunc(o.ring.Known(), vanished)
	}
	return slices.ContainsFunc(slices.Concat(span.newest.Group, span.newest.Before), func(m kv.Member) bool { return vanished(m.Addr) })
}

// awaitsData reports whether the span has no running replica, and a peer has recently stopped with its records. If the
// replica set is unknown, any peer may have them.
func (e *Election) awaitsData(span *Span) bool {
	o := e.Node.owner
	awaited := append(o.neighbors.awaitedPeers(o.Steady()), o.neighbors.verdict().awaited...)
	if len(awaited) == 0 || !e.lost(span) {
		return false
	}
	replicas := slices.Concat(span.newest.Group, span.newest.Before)
	return len(replicas) == 0 || slices.ContainsFunc(replicas, func(m kv.Member) bool { return slices.Contains(awaited, m.Addr) })
}

// wantsOlderCopies reports whether the election would rather bring deleted keys back than lose a write. A cache would not.
func (e *Election) wantsOlderCopies() bool {
	return e.Node.owner.Config.PeerToPeer || e.force == ordered
}

// olderCopy returns the ballot of the records with which a span continues although it has lost all its replicas. They
// are the newest that any voter has kept, usually from before a handoff. The result is zero if the span has a replica,
// or has to start empty (mutant OlderIgnored). An operator's recovery takes such a copy in every mode.
func (e *Election) olderCopy(span *Span) kv.Ballot {
	if !e.wantsOlderCopies() || !e.givesUpAll(span) || mutant.OlderIgnored.On() {
		return kv.Ballot{}
	}
	return e.newestIntact(span, surveyed)
}

func (e *Election) takesOlderCopy(span *Span) bool { return !e.olderCopy(span).IsZero() }

// hasOlderCopy reports whether a voter's holdings include the records that olderCopy has chosen.
func (e *Election) hasOlderCopy(span *Span, holdings []kv.Holding) bool {
	h := span.intact(holdings)
	return h != nil && h.Deed.Filled == e.olderCopy(span)
}

// retirePartial sets the records of an unfinished fill aside, before an older copy replaces them. They may be all that
// is left of newer writes (mutant PartialDeleted).
func (e *Election) retirePartial(ctx context.Context, span *Span) error {
	chosen := e.olderCopy(span) // a former replica keeps its old ballot during a fill
	return e.Node.owner.replica.Retire(ctx, span.Arc, kv.Lineage{}, func(own kv.Promise) bool {
		return own.Promised == e.Ballot && own.Filled != chosen && !mutant.PartialDeleted.On()
	})
}
