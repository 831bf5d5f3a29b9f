package serve

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/internal/contract/bulk"
	"github.com/chordkv/chord/internal/contract/restoring"
	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/node/internal/owner"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// The records of a snapshot are committed like any others: under the owner's ballot, on a majority that includes the
// owner. Elections and repairs therefore need no special case. The records need no turns, because their versions are
// final and clients are kept out. A batch that fails needs no rollback, because the ring stays closed until a retry
// has committed the same records.

// loadTimeouts is how many times Config.ReplicaTimeout a replica gets for a batch, which may wait behind others.
const loadTimeouts = 5

var _ restoring.Server = (*Server)(nil)

// SetFence implements restoring.Server.
func (s *Server) SetFence(f *restoring.Fence) { s.fence = f }

// checkFence refuses an operation during a restore. Servers keep reading their settings and the revoked tokens.
func (s *Server) checkFence(op *kv.Op) error {
	err := s.fence.Err()
	if err != nil && op.Reads() {
		if kind := keyspace.KindOf(op.Key); kind == keyspace.Access || kind == keyspace.Setting {
			return nil
		}
	}
	return err
}

// HasRecords implements restoring.Server.
func (s *Server) HasRecords(ctx context.Context) (bool, error) {
	// These two come first, so that the listing includes whatever they have waited for.
	_, behind := s.owner.CaughtUp(ctx)
	idle := s.queues.idle()
	const page = 64 // more than there are settings
	entries, err := s.replica.List(ctx, ring.FullArc(), kv.Cursor{}, page)
	isData := func(e kv.Entry) bool { return keyspace.KindOf(e.Key) != keyspace.Setting }
	switch {
	case err != nil:
		return false, err
	case len(entries) == page || slices.ContainsFunc(entries, isData):
		return true, nil
	case !idle && s.fence.Err() != nil:
		return false, errlike.New(kv.ErrNoRoute, "writes are still in flight")
	}
	return false, behind
}

// Load implements restoring.Server.
func (s *Server) Load(ctx context.Context, records []kv.Record) (int, error) {
	rule, err := s.Placing()
	if err != nil {
		return 0, err
	}
	keyRange, err := s.awaitRange(ctx, rule.Of(records[0].Key), &kv.Op{Kind: kv.OpPut, Level: kv.LevelAll})
	if keyRange == nil {
		return 0, err
	}
	for i := range records {
		records[i].Place = s.Placer.Of(rule, records[i].Key)
		if !keyRange.Arc.Contains(records[i].Place) {
			records = records[:i]
			break
		}
	}
	entered := keyRange.Writes.Enter()
	if !entered {
		return 0, owner.ErrElecting
	}
	defer keyRange.Writes.Leave()
	if err := s.commitLoaded(ctx, keyRange, records); err != nil {
		return 0, err
	}
	s.owner.Forward(records)
	return len(records), nil
}

// commitLoaded stores records on all replicas of a range. It waits for the slowest one, which would otherwise fall ever
// further behind, but needs only a majority.
func (s *Server) commitLoaded(ctx context.Context, keyRange *owner.Range, records []kv.Record) error {
	group := keyRange.Group
	errs, acks := make([]error, len(group)), 0
	s.Runtime.Gather(len(group), func(i int) error {
		if i == 0 {
			return s.loadLocally(ctx, keyRange, records)
		}
		if s.Suspected(keyRange.Refs[i]) {
			return s.NotAsked(keyRange.Refs[i])
		}
		return s.Call(bulk.Mark(ctx), keyRange.Refs[i], loadTimeouts*s.Config.ReplicaTimeout, func(ctx context.Context) error {
			_, err := s.Peers.Apply(ctx, group[i], keyRange.Ballot, records, nil)
			return err
		})
	}, nil, func(i int, err error) (enough bool) {
		if errs[i] = err; err == nil {
			acks++
		} else {
			keyRange.Node.Missed(keyRange, group[i], len(records), err)
		}
		return false
	})
	if errs[0] == nil && 2*acks <= len(group) {
		return fmt.Errorf("%w: %d of %d replicas have stored the records: %w", kv.ErrConsistency, acks, len(group), errors.Join(errs...))
	}
	return errs[0]
}

// loadLocally stores records in the owner's store. It fails if that store keeps a newer record instead, as it would
// after a write that was admitted before the ring was closed and then stalled. Only a setting may be newer.
func (s *Server) loadLocally(ctx context.Context, keyRange *owner.Range, records []kv.Record) error {
	stored, err := s.replica.Apply(ctx, keyRange.Group[0], keyRange.Ballot, records, nil)
	if err != nil {
		return err
	}
	for i := range records {
		if r := &records[i]; stored[i] != r.Version && keyspace.KindOf(r.Key) != keyspace.Setting {
			return errlike.New(kv.ErrInvalid, "a client has written the key %.100q to this ring; restore into a new ring", r.Key)
		}
	}
	return nil
}

// FinishLoad implements restoring.Server.
func (s *Server) FinishLoad(clock uint64) error {
	// The load has bypassed the change feed. A doubt makes its readers discard what they know about the keys.
	for _, n := range s.owner.Nodes {
		n.Doubt(true)
	}
	_, err := s.replica.Clock.Next(kv.Version{Time: clock}) // unlike Observe, Next saves a bound for a restart
	return err
}
