package contract

import (
	"errors"

	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/internal/contract/bulk"
	"github.com/chordkv/chord/internal/contract/census"
	"github.com/chordkv/chord/internal/contract/readahead"
	"github.com/chordkv/chord/internal/contract/treediff"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// StoreOf returns the complete form of a store, which must not be nil.
func StoreOf(s kv.Store) Store {
	var builtin builtinStore
	switch s := s.(type) {
	case Store:
		return s
	case interface{ Internal(InModule) MemoryStore }:
		builtin = s.Internal(InModule{})
	case interface{ Internal(InModule) DiskStore }:
		builtin = s.Internal(InModule{})
	}
	if builtin != nil && builtin.Public() == s {
		return builtin
	}
	a := &storeAdapter{Store: s, embedded: builtin}
	a.health, _ = s.(kv.Strainer)
	a.prefetcher, _ = s.(prefetcher)
	a.prompter, _ = s.(kv.Prompter)
	return a
}

// storeAdapter completes an application's store. That store may wrap one of ours, and must then still see every read
// and write. The adapter therefore uses the embedded store only for what kv.Store cannot express: the view of a
// snapshot, the hash tree, and the refill of a part of a lost range.
type storeAdapter struct {
	kv.Store

	// Each of these may be nil.
	embedded   Store
	health     kv.Strainer
	prompter   kv.Prompter
	prefetcher prefetcher

	refilled refilledParts
}

type prefetcher interface {
	Prefetch(keys []kv.Cursor) (cached bool)
}

func (a *storeAdapter) Census() census.Store       { return uncounted{} }
func (a *storeAdapter) ReadAhead() readahead.Store { return nil }
func (a *storeAdapter) Health() kv.Strainer        { return a.health }
func (a *storeAdapter) Prompt() bool               { return a.prompter != nil && a.prompter.Prompt() }

func (a *storeAdapter) ReadBatch(arc ring.Arc, from kv.Cursor, limit bulk.Limit) ([]kv.Record, error) {
	return bulk.ReadByKey(a.Store, arc, from, limit)
}

func (a *storeAdapter) OpenView(arcs []ring.Arc) (bulk.View, error) {
	if a.embedded == nil {
		return nil, errlike.New(kv.ErrInvalid, "this server's store does not support snapshots")
	}
	return a.embedded.OpenView(arcs)
}

func (a *storeAdapter) TreeDiff() treediff.Store {
	if a.embedded == nil {
		return nil
	}
	return a.embedded.TreeDiff()
}

func (a *storeAdapter) Prefetch(keys []kv.Cursor) (cached bool) {
	if a.prefetcher == nil {
		return a.Prompt()
	}
	return a.prefetcher.Prefetch(keys)
}

func (a *storeAdapter) Lost() []ring.Arc {
	lost := a.Store.Lost()
	if len(lost) == 0 {
		return nil
	}
	return a.refilled.remaining(lost)
}

func (a *storeAdapter) BeginRefill(arc ring.Arc) (RefillMark, error) {
	if a.embedded == nil {
		return 0, nil
	}
	return a.embedded.BeginRefill(arc)
}

func (a *storeAdapter) EndRefill(part ring.Arc, since RefillMark) (err error) {
	if a.embedded != nil {
		if err := a.embedded.EndRefill(part, since); err != nil {
			return err
		}
	}
	for _, whole := range a.refilled.add(a.Store.Lost(), part) {
		err = errors.Join(err, a.Refilled(whole))
		a.refilled.forget(whole)
	}
	return err
}

// uncounted is the census of a store that keeps no counts.
type uncounted struct{}

func (uncounted) Count([]ring.Arc, census.Set, int64) (census.Sizes, bool, error) {
	return census.Sizes{}, false, census.ErrUncounted
}

func (uncounted) Skip(arc ring.Arc, _ census.Set) (ring.Arc, bool) { return arc, true }
func (uncounted) Journals(ring.Arc) ([]kv.Cursor, error)           { return nil, census.ErrUncounted }
