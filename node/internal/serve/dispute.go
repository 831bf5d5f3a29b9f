package serve

import (
	"context"
	"errors"
	"slices"

	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// An owner that reports a missing quorum knows only about its own connections. It may just have been partitioned from
// the other replicas, or it may just have returned and still report the result of an old election. In both cases the
// key is about to be available again. A forwarding server therefore calls the replicas itself before it passes such an
// error on to its client. Otherwise one isolated server would cause errors for the clients of healthy servers
// (mutant.DisputeNever).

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

// dispute reports whether the operation should be retried although the owner has reported a missing quorum.
func (f *forwarder) dispute(ctx context.Context, owner ring.Ref, err error) bool {
	s := f.server
	if !disputable(&f.op, err) || s.Config.PlainMaintenance || mutant.DisputeNever.On() {
		return false
	}
	ctx, cancel := s.Runtime.WithTimeout(ctx, s.Config.RingTimeout)
	defer cancel()
	var closed *kv.ClosedError
	if errors.As(err, &closed) {
		outdated := errors.Is(err, kv.ErrNotFilled) // a replica with an outdated disk responds, but does not count
		if outdated {
			return false
		}
		return f.disputeElection(ctx, owner, closed)
	}
	return f.disputeOperation(ctx, owner)
}

// disputeElection reports whether this server reaches the quorum that an owner's last election lacked. As long as it
// does, the client must not be told that the key has no quorum, because clients do not retry that error.
func (f *forwarder) disputeElection(ctx context.Context, owner ring.Ref, closed *kv.ClosedError) bool {
	if len(closed.Keep) == 0 {
		return f.disputeUnknownGroup()
	}
	if len(closed.Missed) == 0 {
		return false
	}
	reached := f.server.reachesQuorum(ctx, &f.op, closed.Keep, closed.Arc)
	if !reached {
		return false
	}
	f.last = errlike.New(kv.ErrNoRoute, "%s cannot reach the other replicas, and has not been replaced as the owner yet", owner.Addr)
	return true
}

// disputeUnknownGroup reports whether an operation is worth retrying although a virtual node has found no replica of
// its key. This happens when a server that was isolated claims keys that it has never stored. There is no quorum that
// this server could verify, and all replicas may really be lost, so these retries end after RingTimeout.
func (f *forwarder) disputeUnknownGroup() bool {
	s := f.server
	if f.disputeEnds.IsZero() {
		f.disputeEnds = s.Steady().Add(s.Config.RingTimeout)
	}
	return s.Steady().Before(f.disputeEnds)
}

// disputeOperation reports whether an operation that has failed for lack of replicas is worth retrying. The same error
// can also mean that the owner is overloaded, so these retries end after RingTimeout.
func (f *forwarder) disputeOperation(ctx context.Context, owner ring.Ref) bool {
	s := f.server
	if !f.disputeEnds.IsZero() {
		return s.Steady().Before(f.disputeEnds)
	}
	at := ring.Arc{After: f.walk.ID.Prev(), Through: f.walk.ID} // only the key's position, because the response includes a digest of the range
	g, err := s.replica.CallGrant(ctx, kv.Member{Addr: owner.Addr}, kv.Ballot{}, []ring.Arc{at})
	replaced := kv.Dead(err) // an owner that has failed meanwhile is about to be replaced
	if !replaced {
		if len(g.Holdings) == 0 {
			return false
		}
		reached := s.reachesQuorum(ctx, &f.op, g.Holdings[0].Deed.Group, at)
		if !reached {
			return false
		}
	}
	f.disputeEnds = s.Steady().Add(s.Config.RingTimeout)
	return true
}

// reachesQuorum reports whether this server reaches enough replicas for the operation. It also waits for replicas that
// are slower than usual, as all of them are while a server rejoins. A server that has lost its data for the key range
// does not count.
func (s *Server) reachesQuorum(ctx context.Context, op *kv.Op, group []kv.Member, arc ring.Arc) bool {
	need := max(len(group)/2+1, s.Need(op.Level, s.Quorum(op), len(group)))
	group = slices.DeleteFunc(slices.Clone(group), func(m kv.Member) bool { return s.Suspected(kv.RefOf(m)) })
	if len(group) < need {
		return false
	}
	s.Runtime.Gather(len(group), func(i int) error {
		_, err := s.replica.CallGrant(ctx, group[i], kv.Ballot{}, []ring.Arc{arc})
		return err
	}, nil, func(_ int, err error) (enough bool) {
		if err == nil {
			need--
		}
		return need == 0
	})
	return need == 0
}
