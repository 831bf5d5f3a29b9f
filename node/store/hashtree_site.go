package store

import (
	"cmp"
	"encoding/binary"
	"math"

	"github.com/chordkv/chord/ring"
)

// digits holds the first 24 hexadecimal digits of a ring position, which select its leaf in the hash tree. The keys of
// one hash tag share the first 12.
type digits struct {
	hi uint64
	lo uint32
}

const digitsBytes = 8 + 4

func digitsOf(id ring.ID) digits { return decodeDigits(id[:]) }

func decodeDigits(raw []byte) digits {
	return digits{binary.BigEndian.Uint64(raw), binary.BigEndian.Uint32(raw[8:])}
}

func (d digits) append(dst []byte) []byte {
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(dst, d.hi), d.lo)
}

func (d digits) compare(e digits) int {
	if d.hi != e.hi {
		return cmp.Compare(d.hi, e.hi)
	}
	return cmp.Compare(d.lo, e.lo)
}

// site is the location of a block in the tree. The block covers the positions that start with the first depth
// hexadecimal digits of prefix.
type site struct {
	prefix digits
	depth  int
}

// kid returns the site of a block's i-th child.
func (s site) kid(i int) site {
	if s.depth < 16 {
		s.prefix.hi |= uint64(i) << (60 - 4*s.depth)
	} else {
		s.prefix.lo |= uint32(i) << (92 - 4*s.depth)
	}
	s.depth++
	return s
}

// digit returns the index of the child that contains prefix.
func (s site) digit(prefix digits) int {
	if s.depth < 16 {
		return int(prefix.hi >> (60 - 4*s.depth) & 15)
	}
	return int(prefix.lo >> (92 - 4*s.depth) & 15)
}

// of returns the site that has the same depth as s and contains prefix.
func (s site) of(prefix digits) site {
	rest := s.rest()
	return site{digits{prefix.hi &^ rest.hi, prefix.lo &^ rest.lo}, s.depth}
}

// rest returns a mask of the prefix bits that the site does not fix.
func (s site) rest() digits {
	return digits{math.MaxUint64 >> (4 * s.depth), math.MaxUint32 >> max(0, 4*s.depth-64)}
}

func (s site) holds(prefix digits) bool { return s.of(prefix) == s }

// span returns the ring positions that the site covers.
func (s site) span() span {
	all, rest := span{last: lastID}, s.rest()
	s.prefix.append(all.first[:0])
	digits{s.prefix.hi | rest.hi, s.prefix.lo | rest.lo}.append(all.last[:0])
	return all
}

// lastID is the highest ring position.
var lastID = ring.ID{}.Prev()
