package redo

import "encoding/binary"

// These constants repeat the part of a journal's encoding that deletes use. Package serve defines the encoding, and
// tests that the two agree.
const (
	journalInline = 1

	hasOrigin   = 1 << 0
	hasRequest  = 1 << 4
	hasHistory  = 1 << 5
	hasReceipts = 1 << 6
)

// OnlyDeletes reports whether the value of a journal with JournalFlags holds tombstones, and no other records.
func OnlyDeletes(journal []byte) bool {
	if len(journal) < 2 || journal[0] != journalInline {
		return false
	}
	rest := journal[1:]
	skip := func(n uint64) { rest = rest[min(n, uint64(len(rest))):] }
	number := func() uint64 {
		v, n := binary.Uvarint(rest)
		skip(uint64(max(n, 1)))
		return v
	}
	for len(rest) > 0 {
		bits := number()
		if bits&^(hasOrigin|hasRequest|hasHistory|hasReceipts) != 0 {
			return false
		}
		number()       // the length of the key's shared prefix
		skip(number()) // the rest of the key
		number()       // the time
		if bits&hasOrigin != 0 {
			skip(8)
		}
		if bits&hasRequest != 0 {
			skip(16)
		}
		if bits&hasHistory != 0 {
			skip(number())
		}
		if bits&hasReceipts != 0 {
			skip(number())
		}
	}
	return true
}
