package serve

import (
	"errors"

	"github.com/chordkv/chord/internal/contract/arcset"
	"github.com/chordkv/chord/node/internal/env"
	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/internal/owner"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// A damaged key range without an owner can divide a hash tag, such as a single-shard database, into several ranges
// (owner/divided.go). The tag's other keys are served under two rules:
//
//   - The server must own the position of the tag's journal, which may hold a newer record of any key
//     (mutant.DividedUnjournaled).
//   - All keys of a turn must have the same ballot and replica set. A commit or a confirmation covers only its own
//     range, so the turn confirms each further range before it reads there (mutant.DividedUnconfirmed).

// endsInTag reports whether an end of a key range lies among the positions of the hash tag at a position.
func endsInTag(arc ring.Arc, at ring.ID) bool {
	return env.SameTag(arc.After, at) || env.SameTag(arc.Through, at)
}

// divided reports whether corruption has divided the hash tag at a position. A virtual node can also lie among the keys
// of a tag, with a probability of one in billions. Such a tag has no transactions.
func divided(keyRange *owner.Range, at ring.ID) bool {
	return endsInTag(keyRange.Arc, at) && !endsInTag(keyRange.Node.Snap.Load().Arc, at) && !mutant.DividedUnjournaled.On()
}

// reach returns an error unless the turn may use the key at a position.
func (t *turn) reach(at ring.ID) error {
	if t.keyRange.Arc.Contains(at) || arcset.Contains(t.siblings, at) {
		return nil
	}
	s, sibling := t.server, t.keyRange.Sibling(at)
	if sibling == nil {
		if why := s.owner.WhyUnowned(at); errors.Is(why, kv.ErrKeysClosed) {
			return why
		}
		return owner.ErrElecting
	}
	if !mutant.DividedUnconfirmed.On() {
		t.yield()
		if err := s.confirmRanges(s.Context, []*owner.Range{t.keyRange, sibling}); err != nil {
			t.keyRange.Node.Refused(sibling, owner.ErrElecting)
			return owner.ErrElecting
		}
	}
	t.siblings = append(t.siblings, sibling.Arc)
	return nil
}
