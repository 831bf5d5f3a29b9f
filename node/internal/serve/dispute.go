package serve

import (
	"context"
	"errors"
	"slices"

	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// An owner that reports a missing quorum describes only its own links. It may just have been cut off from the other
// replicas, or have just returned with the result of an old election. In both cases the key is about to be served
// again. A forwarding server therefore calls the replicas itself before it passes such an error on to its client.

// disputable reports whether an owner's error may only mean that the owner cannot reach a majority of the replicas.
func disputable(op *kv.Op, err error) bool {
	if !errors.Is(err, kv.ErrConsistency) || op.Level == kv.LevelAll {
		return false
	}
	for _, cause := range [...]error{kv.ErrSuperseded, kv.ErrStoreFull, kv.ErrStore, kv.ErrCorrupt, kv.ErrClockSkew} {
		if errors.Is(err, cause) {
			return false
		}
	}
	return true
}

// dispute reports whether the operation should be retried although the node owner has reported a missing quorum. The
// retries end after RingTimeout, which is longer than a failover takes, because the owner may be right for a reason
// that this server cannot see.
func (f *routed) dispute(ctx context.Context, owner ring.Ref, err error) bool {
	s := f.server
	if !disputable(&f.op, err) || s.Config.PlainMaintenance || mutant.DisputeNever.On() {
		return false
	}
	if !f.disputeEnds.IsZero() {
		return s.Steady().Before(f.disputeEnds)
	}
	ctx, cancel := s.Runtime.WithTimeout(ctx, s.Config.RingTimeout)
	defer cancel()
	group, err := s.replicasOf(ctx, owner, f.walk.ID, err)
	if !kv.Dead(err) && !s.reachesQuorum(ctx, &f.op, group) { // an owner that has failed meanwhile will be replaced
		return false
	}
	f.disputeEnds = s.Steady().Add(s.Config.RingTimeout)
	return true
}

// replicasOf returns the replica set that an owner's error is about. It asks the owner unless the error names the set.
func (s *Server) replicasOf(ctx context.Context, owner ring.Ref, at ring.ID, reported error) ([]kv.Member, error) {
	var closed *kv.ClosedError
	if errors.As(reported, &closed) {
		return closed.Keep, nil
	}
	// The smallest arc keeps the owner from summarizing its whole range.
	g, err := s.replica.CallGrant(ctx, kv.Member{Addr: owner.Addr}, kv.Ballot{}, []ring.Arc{{After: at.Prev(), Through: at}})
	if err != nil || len(g.Holdings) == 0 {
		return nil, err
	}
	return g.Holdings[0].Deed.Group, nil
}

// reachesQuorum reports whether enough members of a group for the operation respond to this server within their usual
// time. A server that has lost its data is no longer the same member, and does not count.
func (s *Server) reachesQuorum(ctx context.Context, op *kv.Op, group []kv.Member) bool {
	need := max(len(group)/2+1, s.Need(op.Level, s.Quorum(op), len(group)))
	group = slices.DeleteFunc(slices.Clone(group), func(m kv.Member) bool { return s.Suspected(kv.RefOf(m)) })
	if len(group) < need {
		return false
	}
	s.Runtime.Gather(len(group), func(i int) error {
		soon, cancel := s.Runtime.WithTimeout(ctx, s.FirstTimeout(kv.RefOf(group[i])))
		defer cancel()
		_, err := s.replica.CallGrant(soon, group[i], kv.Ballot{}, nil)
		return err
	}, nil, func(_ int, err error) (enough bool) {
		if err == nil {
			need--
		}
		return need == 0
	})
	return need == 0
}
