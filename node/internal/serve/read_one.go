package serve

import (
	"context"
	"errors"
	"slices"

	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// A read at level one is not linearizable. It returns the record of the nearest replica that has one, although that
// replica may have missed the latest write. Only the owner may report that a key does not exist.

// readNearest is readOne for a replica set that is presumed from gossip. It leaves the read to the owner while the local
// store is being refilled. This server may have been dropped from the real set (owner/drop.go), and may still have keys
// that were deleted long ago (mutant.OneUnfilled).
func (s *Server) readNearest(ctx context.Context, op *kv.Op, id ring.ID, presumed []ring.Ref) (r kv.Result, ok bool) {
	promise := s.replica.Promises.At(id)
	refilling := promise.Filled != promise.Promised && slices.ContainsFunc(presumed, kv.At(s.Address))
	if refilling && !mutant.OneUnfilled.On() {
		return kv.Result{}, false
	}
	return s.readOne(ctx, op, presumed)
}

// readOne asks the replicas of a key one at a time, starting with the local store and then by distance. It reports
// false if no replica has a usable record.
func (s *Server) readOne(ctx context.Context, op *kv.Op, group []ring.Ref) (r kv.Result, ok bool) {
	refs := s.SuspectsLast(s.ring.Nearest(group))
	if here := slices.IndexFunc(refs, kv.At(s.Address)); here > 0 {
		refs = append([]ring.Ref{refs[here]}, slices.Delete(slices.Clone(refs), here, here+1)...)
	}
	wants := []kv.Want{{Key: op.Key}}
	found := make([][]kv.Found, len(refs))
	var record *kv.Record
	ask := func(i int) (err error) {
		found[i], err = s.replica.FetchFrom(kv.Member{Addr: refs[i].Addr}, kv.Ballot{}, wants)
		return err
	}
	collect := func(i int, err error) (enough bool) {
		if err == nil && !found[i][0].Version.IsZero() && s.mayReturn(&found[i][0].Record) {
			record = &found[i][0].Record
		}
		return record != nil
	}
	patience := s.Late(refs[:min(1, len(refs))])
	err := s.Await(ctx, func(wake func()) { s.Hedge(len(refs), 1, patience, ask, collect, wake) })
	if err != nil || record == nil {
		return kv.Result{}, false
	}
	r.Acks = 1
	s.show(&r, s.replica.Clock.Earliest(), record, op)
	return r, true
}

// readAny handles an operation on a key that currently has no owner. It answers a read at level one from any replica
// that has the key. All other operations, and reads that no replica can answer, fail with the given error.
func (s *Server) readAny(ctx context.Context, op *kv.Op, why error) (kv.Result, error) {
	if !op.Reads() || op.Level != kv.LevelOne {
		return kv.Result{}, why
	}
	id, err := s.PlaceOf(op.Key)
	if err != nil {
		return kv.Result{}, err
	}
	if group := s.replica.Promises.At(id).Group; len(group) > 0 {
		// If this server was dropped from the replica set, only its failed election knows (mutant.OneDropped).
		var noQuorum *kv.ClosedError
		if errors.As(why, &noQuorum) && !kv.Has(noQuorum.Keep, s.replica.Self()) && !mutant.OneDropped.On() {
			group = noQuorum.Keep
		}
		if r, ok := s.readOne(ctx, op, kv.RefsOf(group)); ok {
			return r, nil
		}
	}
	return kv.Result{}, why
}
