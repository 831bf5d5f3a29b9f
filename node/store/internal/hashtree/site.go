package hashtree

import (
	"cmp"
	"encoding/binary"
	"math"

	"github.com/chordkv/chord/node/store/internal/codec"
	"github.com/chordkv/chord/ring"
)

// Digits holds the first 24 hexadecimal digits of a ring position, which select its leaf in the hash tree. The keys of
// one hash tag share the first 12.
type Digits struct {
	hi uint64
	lo uint32
}

const digitsBytes = 8 + 4

// DigitsOf returns the digits of a position.
func DigitsOf(id ring.ID) Digits { return decodeDigits(id[:]) }

// LeadingDigits returns the digits that consist of a codec.PrefixOf, and then zeros.
func LeadingDigits(prefix uint64) Digits { return Digits{hi: prefix} }

func decodeDigits(raw []byte) Digits {
	return Digits{binary.BigEndian.Uint64(raw), binary.BigEndian.Uint32(raw[8:])}
}

func (d Digits) append(dst []byte) []byte {
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(dst, d.hi), d.lo)
}

func (d Digits) compare(e Digits) int {
	if d.hi != e.hi {
		return cmp.Compare(d.hi, e.hi)
	}
	return cmp.Compare(d.lo, e.lo)
}

// Site is the location of a block in the tree. The block covers the positions that start with the first depth
// hexadecimal digits of prefix.
type Site struct {
	Prefix Digits
	Depth  int
}

// kid returns the site of a block's i-th child.
func (s Site) kid(i int) Site {
	if s.Depth < 16 {
		s.Prefix.hi |= uint64(i) << (60 - 4*s.Depth)
	} else {
		s.Prefix.lo |= uint32(i) << (92 - 4*s.Depth)
	}
	s.Depth++
	return s
}

// Digit returns the index of the child that contains prefix.
func (s Site) Digit(prefix Digits) int {
	if s.Depth < 16 {
		return int(prefix.hi >> (60 - 4*s.Depth) & 15)
	}
	return int(prefix.lo >> (92 - 4*s.Depth) & 15)
}

// of returns the site that has the same depth as s and contains prefix.
func (s Site) of(prefix Digits) Site {
	rest := s.rest()
	return Site{Digits{prefix.hi &^ rest.hi, prefix.lo &^ rest.lo}, s.Depth}
}

// rest returns a mask of the prefix bits that the site does not fix.
func (s Site) rest() Digits {
	return Digits{math.MaxUint64 >> (4 * s.Depth), math.MaxUint32 >> max(0, 4*s.Depth-64)}
}

// Holds reports whether the site covers prefix.
func (s Site) Holds(prefix Digits) bool { return s.of(prefix) == s }

// Span returns the ring positions that the site covers.
func (s Site) Span() codec.Span {
	all, rest := codec.Span{Last: LastID}, s.rest()
	s.Prefix.append(all.First[:0])
	Digits{s.Prefix.hi | rest.hi, s.Prefix.lo | rest.lo}.append(all.Last[:0])
	return all
}

// LastID is the highest ring position.
var LastID = ring.ID{}.Prev()
