package serve

import (
	"context"
	"slices"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// A read at level one is not linearizable. It returns the record of the nearest replica that has one, although that
// replica may have missed the latest write. Only the owner may report that a key does not exist.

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
	r.Show(s.Runtime.Now(), record, op.Bare)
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
		if r, ok := s.readOne(ctx, op, kv.RefsOf(group)); ok {
			return r, nil
		}
	}
	return kv.Result{}, why
}
