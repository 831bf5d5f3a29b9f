package hyperloglog

import (
	"encoding/binary"
	"math/bits"
)

// maxRank is the highest value that an element can give to a register.
const maxRank = 64 - indexBits + 1

// observe returns the register that an element selects, and the position of the lowest set bit in the rest of its hash.
func observe(element []byte) (index int, rank uint8) {
	h := murmur64A(element)
	return int(h % registerCount), uint8(min(bits.TrailingZeros64(h>>indexBits)+1, maxRank))
}

// murmur64A is Austin Appleby's MurmurHash64A, with the seed of Redis's format.
func murmur64A(b []byte) uint64 {
	const seed, multiplier, shift = 0xadc83b19, 0xc6a4a7935bd1e995, 47
	h := seed ^ uint64(len(b))*multiplier
	for ; len(b) >= 8; b = b[8:] {
		word := binary.LittleEndian.Uint64(b) * multiplier
		h = (h ^ (word^word>>shift)*multiplier) * multiplier
	}
	if len(b) > 0 {
		var tail [8]byte
		copy(tail[:], b)
		h = (h ^ binary.LittleEndian.Uint64(tail[:])) * multiplier
	}
	h = (h ^ h>>shift) * multiplier
	return h ^ h>>shift
}
