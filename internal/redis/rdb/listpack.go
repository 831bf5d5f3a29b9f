package rdb

import (
	"encoding/binary"
	"errors"
	"math"
	"math/bits"
)

// Listpacks selects one of two incompatible variants of the listpack, which is the only encoding for stream entries.
//
// Each item is followed by its size, in groups of 7 bits. For the sizes 2^14-1, 2^21-1 and 2^28-1, older servers use
// one group more than necessary. The RDB version does not tell the variants apart, and a server that has loaded the
// wrong one crashes when it reads the stream.
type Listpacks int

// The variants.
const (
	PortableListpacks Listpacks = iota // fail with ErrNotPortable if the variants differ
	OldListpacks                       // as in Redis 7.0
	NewListpacks                       // as in Redis 8.8 and Valkey 9.1
)

// ErrNotPortable means that a stream cannot be encoded without choosing a variant of [Listpacks].
var ErrNotPortable = errors.New("the stream has a field of a length that servers encode in incompatible ways")

// listpackBuilder collects the items of a listpack.
type listpackBuilder struct {
	variant   Listpacks
	items     []byte
	count     int
	ambiguous bool // the variants encode an item differently
}

func (l *listpackBuilder) integer(n int64) {
	from := len(l.items)
	switch {
	case n >= 0 && n < 1<<7:
		l.items = append(l.items, byte(n))
	case n >= -1<<12 && n < 1<<12:
		l.items = binary.BigEndian.AppendUint16(l.items, 0xc000|uint16(n)&0x1fff)
	case n == int64(int32(n)):
		l.items = binary.LittleEndian.AppendUint32(append(l.items, 0xf3), uint32(n))
	default:
		l.items = binary.LittleEndian.AppendUint64(append(l.items, 0xf4), uint64(n))
	}
	l.endItem(from)
}

func (l *listpackBuilder) string(s []byte) {
	from := len(l.items)
	switch n := len(s); {
	case n < 1<<6:
		l.items = append(l.items, 0x80|byte(n))
	case n < 1<<12:
		l.items = binary.BigEndian.AppendUint16(l.items, 0xe000|uint16(n))
	default:
		l.items = binary.LittleEndian.AppendUint32(append(l.items, 0xf0), uint32(n))
	}
	l.items = append(l.items, s...)
	l.endItem(from)
}

// endItem appends the size of the item that starts at an offset. All groups but the first have their high bit set.
func (l *listpackBuilder) endItem(from int) {
	size := uint64(len(l.items) - from)
	groups := (bits.Len64(size) + 6) / 7
	if groups > 1 && size == 1<<(7*groups)-1 {
		if l.ambiguous = true; l.variant == OldListpacks {
			groups++
		}
	}
	l.items = append(l.items, byte(size>>(7*(groups-1))))
	for i := groups - 2; i >= 0; i-- {
		l.items = append(l.items, 0x80|byte(size>>(7*i)))
	}
	l.count++
}

// appendListpack appends, as a string of a snapshot, the listpack that has the items of first and then those of second.
func appendListpack(b []byte, first, second *listpackBuilder) []byte {
	const headerBytes, end = 6, 0xff
	size := headerBytes + len(first.items) + len(second.items) + 1
	b = binary.LittleEndian.AppendUint32(appendLength(b, uint64(size)), uint32(size))
	b = binary.LittleEndian.AppendUint16(b, uint16(min(first.count+second.count, math.MaxUint16))) // the maximum means unknown
	return append(append(append(b, first.items...), second.items...), end)
}
