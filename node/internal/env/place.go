package env

import (
	"bytes"
	"encoding/binary"
	"sync/atomic"

	"github.com/chordkv/chord/ring"
)

// TagBytes is the length of the part of a position that ring.BySlot derives from the key's hash tag.
const TagBytes = 6

// Placer computes ring positions. It remembers the hash of one busy tag, which saves one of two SHA-256 sums for each
// key of a job queue, a large transaction or a single-shard database. The zero value is ready to use.
type Placer struct {
	busy   atomic.Pointer[placedTag]
	rule   atomic.Uint32 // the result of Env.Placement
	missed atomic.Uint32 // identifies the last other tag; a tag is busy once it occurs twice in a row
}

type placedTag struct {
	tag    []byte
	prefix [TagBytes]byte
}

// Of returns rule.Of(key).
func (p *Placer) Of(rule ring.Placement, key []byte) ring.ID {
	tag := ring.Tag(key)
	if rule != ring.BySlot || len(tag) == len(key) {
		return rule.Of(key)
	}
	if busy := p.busy.Load(); busy != nil && bytes.Equal(busy.tag, tag) {
		place := ring.Hash(key)
		copy(place[:], busy.prefix[:])
		return place
	}
	place := rule.Of(key)
	missed := binary.BigEndian.Uint32(place[:])
	previous := p.missed.Swap(missed)
	if previous == missed {
		p.busy.Store(&placedTag{bytes.Clone(tag), [TagBytes]byte(place[:])})
	}
	return place
}

// SameTag reports whether ring.BySlot derives two positions from the same hash tag.
func SameTag(a, b ring.ID) bool { return [TagBytes]byte(a[:]) == [TagBytes]byte(b[:]) }

// TagRange returns the key range of the hash tag at a position.
func TagRange(at ring.ID) ring.Arc {
	arc := ring.Arc{After: at, Through: at}
	for i := TagBytes; i < len(at); i++ {
		arc.After[i], arc.Through[i] = 0, 0xff
	}
	return arc
}
