package serve

import (
	"context"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/contract/census"
	"github.com/chordkv/chord/node/internal/hlc"
	"github.com/chordkv/chord/node/internal/owner"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// This file tells WAIT how many replicas have all writes that were committed before it asked. The owner keeps no state
// for single writes. A replica has them all if it has responded to every batch that was sent before the question, and if
// it is in sync after those responses (owner.Range.InSync).

// CountReplicas implements census.Server.
func (s *Server) CountReplicas(ctx context.Context, arcs []ring.Arc, q census.ReplicaQuery) ([]ring.Arc, census.ReplicaCount, error) {
	var none census.ReplicaCount
	if !s.Peers.Confirms() {
		return nil, none, census.ErrUncounted
	}
	written := s.Steady().Add(-q.Age)
	ranges, parts, err := s.awaitOwnedParts(ctx, arcs)
	if err != nil {
		return nil, none, err
	}
	if slices.ContainsFunc(ranges, func(keyRange *owner.Range) bool { return s.mayHaveLost(keyRange, q.Origin, written) }) {
		return nil, none, census.ErrUncounted
	}
	patience, cancel := s.Runtime.WithTimeout(ctx, min(q.Patience, s.Config.ReplicaTimeout))
	defer cancel()
	n := s.awaitReplicas(patience, ranges, q.Want)
	if n > 0 { // a deposed owner does not know the writes of its successor
		err = s.confirmRanges(ctx, ranges)
	}
	return parts, census.ReplicaCount{Replicas: n, Complete: n == s.Config.Replicas-1}, err
}

// mayHaveLost reports whether a key range can lack a write that the server with the given origin has acknowledged after
// the given time.
//
// The time alone proves nothing, because a deposed owner that is cut off can acknowledge writes long after its
// successor's election. This server must have acknowledged the write itself, and must have kept its records since.
func (s *Server) mayHaveLost(keyRange *owner.Range, origin uint64, written time.Time) bool {
	window := hlc.SpanOf(s.Steady().Sub(written) + s.Config.MaxClockAhead)
	ownedSince := s.replica.Began.Add(keyRange.Acquired).Before(written)
	keptRecords := keyRange.FeedEpoch+window <= s.replica.Clock.Wall()
	if origin == s.replica.Clock.Origin && ownedSince && keptRecords {
		return false
	}
	return s.configuredToLose() || slices.ContainsFunc(s.replica.Promises.Within(keyRange.Arc), wasForced)
}

// electionsMayLose reports whether mayHaveLost needs the origin of a write at a ring position. An election keeps every
// acknowledged write, unless the write needed no majority or an election had none.
func (s *Server) electionsMayLose(place ring.ID) bool {
	return s.configuredToLose() || s.replica.Promises.At(place).Lineage.Forced != 0
}

// configuredToLose reports whether writes or elections may do without a majority. The lineage does not show the forced
// elections of an isolated server.
func (s *Server) configuredToLose() bool {
	return s.Config.ForgetDead > 0 || 2*s.Need(kv.LevelQuorum, s.Config.WriteQuorum, s.Config.Replicas) <= s.Config.Replicas
}

func wasForced(p kv.Promise) bool { return p.Lineage.Forced != 0 }

// awaitReplicas returns how many replicas of each range have the batches that have been sent so far. It waits for
// responses until it has the wanted number, until they cannot raise the number any more, or until ctx ends.
func (s *Server) awaitReplicas(ctx context.Context, ranges []*owner.Range, want int) int {
	through := s.flights.latest()
	// Bound: each iteration follows the last response of one more replica.
	for {
		behind := s.flights.behind(through) // first, because a failure is recorded before its flight ends
		have, possible := s.countInSync(ranges, behind)
		if have >= min(want, possible) || ctx.Err() != nil {
			return have
		}
		for _, addr := range behind {
			s.Peers.Flush(addr) // see spare.go
		}
		_ = s.Runtime.Await(ctx, func(wake func()) { // the next iteration checks ctx
			waits := s.flights.await(through, len(behind), wake)
			if !waits {
				wake()
			}
		})
	}
}

// countInSync returns the lowest number of replicas that are in sync among the ranges, first without the given servers
// and then with them.
func (s *Server) countInSync(ranges []*owner.Range, behind []string) (have, possible int) {
	have, possible = s.Config.Replicas-1, s.Config.Replicas-1
	for _, keyRange := range ranges {
		inSync := keyRange.InSync()
		possible = min(possible, len(inSync))
		inSync = slices.DeleteFunc(inSync, func(m kv.Member) bool { return slices.Contains(behind, m.Addr) })
		have = min(have, len(inSync))
	}
	return have, possible
}
