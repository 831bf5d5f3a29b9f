package ring

import (
	"encoding/binary"
	"math/bits"
)

// maxBlockDepth is the depth of the smallest blocks that have a number.
const maxBlockDepth = 62

// Block returns the arc's block number. A block is a key range that results from halving the ring zero or more times:
// the whole ring, one of its halves, one of its quarters, and so on. [Arc.Split] cuts arcs into such blocks.
//
// In binary, a block's number is a 1 followed by the prefix that all identifiers in the block share. The whole ring is
// block 1, and its halves are blocks 2 and 3.
//
// ok is false if the arc is not a block. It is also false if the arc spans fewer than 2^98 identifiers, because a block
// that small almost never holds more than one key.
func (a Arc) Block() (number uint64, ok bool) {
	first, last := a.After.Next(), a.Through
	if first.floor(Bits-64) != first || last.Next().floor(Bits-64) != last.Next() {
		return 0, false
	}
	from, to := binary.BigEndian.Uint64(first[:8]), binary.BigEndian.Uint64(last[:8])
	rest := from ^ to // the bits in which the block's identifiers differ
	depth := 64 - bits.Len64(rest)
	if rest&(rest+1) != 0 || from&rest != 0 || depth > maxBlockDepth {
		return 0, false
	}
	return 1<<depth | from>>(64-depth), true
}

// BlockArc is the inverse of [Arc.Block]: it returns the key range that has the given block number. A block is the
// whole ring, one of its halves, one of its quarters, and so on. If no block has that number, ok is false.
func BlockArc(number uint64) (a Arc, ok bool) {
	depth := bits.Len64(number) - 1
	if depth < 0 || depth > maxBlockDepth {
		return Arc{}, false
	}
	first, last := ID{}, ID{}.Prev()
	prefix := number << (64 - depth) // shifts out the leading 1
	binary.BigEndian.PutUint64(first[:8], prefix)
	binary.BigEndian.PutUint64(last[:8], prefix|(1<<(64-depth)-1))
	return Arc{After: first.Prev(), Through: last}, true
}
