package serve

import (
	"fmt"
	"slices"

	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/internal/owner"
	"github.com/chordkv/chord/node/kv"
)

// This file confines the deletion of unused pages to the history in which they are unused. After a forced election, two
// sides of a peer-to-peer ring can have the same collection, with the same pages. If one side has dropped some pages, and
// its deletes were forwarded or retried, they could arrive after the sides have merged, and tear the other side's
// collection. On a peer, only the owner therefore deletes pages, and only while its ownership lasts. The next owner's
// sweep finds what is left.

// LaterPages implements contract.OwnerTag.
func (v view) LaterPages() func(ops []kv.Op) []kv.Answer {
	return v.server.confineTo([]*owner.Range{v.keyRange})
}

// FreePages implements contract.OwnerTag.
func (v view) FreePages(key, head []byte) bool {
	s := v.server
	return s.freePages(v.keyRange, s.Need(kv.LevelQuorum, s.Config.WriteQuorum, len(v.keyRange.Group)), key, head)
}

// OwnedPages is like LaterPages for all key ranges that the server owns now.
func (s *Server) OwnedPages() func(ops []kv.Op) []kv.Answer { return s.confineTo(s.owner.Ranges.All()) }

// freePages takes over the pages of a collection whose head a write with so many acknowledgments has replaced. It reports
// false if that is left to the writer.
func (s *Server) freePages(keyRange *owner.Range, acks int, key, head []byte) bool {
	pages, free := s.confineTo([]*owner.Range{keyRange}), s.replica.Hooks.FreePages
	if pages == nil || free == nil {
		return false
	}
	if acks > len(keyRange.Group)/2 { // otherwise a failover can bring the head back, so the sweep has to decide
		free(key, head, pages)
	}
	return true
}

// confineTo returns a function that executes operations only while the server has owned their keys without interruption,
// since it had the given ranges. The operations are neither forwarded nor retried. It returns nil unless the server is a
// peer.
func (s *Server) confineTo(owned []*owner.Range) func(ops []kv.Op) []kv.Answer {
	if !s.Config.PeerToPeer || mutant.CleanupForwarded.On() {
		return nil
	}
	return func(ops []kv.Op) []kv.Answer {
		collected := newBatchAnswers(len(ops))
		if slices.ContainsFunc(ops, func(op kv.Op) bool { return !s.stillOwns(owned, op.Key) }) {
			return collected.end(func(int) error { return kv.ErrNotOwner })
		}
		ended := s.Runtime.Await(s.Context, func(wake func()) {
			collected.wake = wake
			s.Submit(s.Context, ops, collected.putAll)
		})
		return collected.end(func(int) error { return fmt.Errorf("%w: %w", kv.ErrUnknown, ended) })
	}
}

// stillOwns reports whether a key is in one of the ranges, and no other server has owned it since.
func (s *Server) stillOwns(owned []*owner.Range, key []byte) bool {
	place, err := s.PlaceOf(key)
	if err != nil {
		return false
	}
	now := s.owner.Ranges.At(place)
	return now != nil && slices.ContainsFunc(owned, func(then *owner.Range) bool {
		return then.Arc.Contains(place) && (then.Since == now.Since || mutant.CleanupResumed.On())
	})
}
