package collection

import (
	"encoding/binary"
	"math"
	"math/bits"
	"slices"
)

// small begins the value of a collection that is in one record. Other values with a Form are of programs that have
// their own idea of a list.
const small = 0

// Parse decodes a small collection. The items alias value. It reports false if value is not a small collection.
func Parse(value []byte) (items [][]byte, ok bool) {
	if len(value) == 0 || value[0] != small {
		return nil, false
	}
	return parseItems(value[1:], nil)
}

// parseItems decodes a sequence of items. It uses the capacity of spare if that is enough.
func parseItems(b []byte, spare [][]byte) (items [][]byte, ok bool) {
	count := 0 // before there is a list: one that grows takes three times as long
	for rest := b; len(rest) > 0; count++ {
		if _, rest, ok = cut(rest); !ok {
			return nil, false
		}
	}
	if cap(spare) < count+2 {
		spare = slices.Grow([][]byte(nil), count+2) // with room for another element
	}
	items = spare[:count]
	for i := range items {
		items[i], b, _ = cut(b)
	}
	return items, true
}

// cut returns the first item, and what is behind it.
func cut(b []byte) (item, rest []byte, ok bool) {
	if len(b) > 0 && b[0] < 0x80 && int(b[0]) < len(b) { // most items are short
		end := 1 + int(b[0])
		return b[1:end:end], b[end:], true
	}
	n, size := binary.Uvarint(b)
	if size <= 0 || n > uint64(len(b)-size) {
		return nil, nil, false
	}
	end := size + int(n)
	return b[size:end:end], b[end:], true
}

// Append encodes items as a small collection and appends the encoding to dst, which must be empty.
func Append(dst []byte, items [][]byte) []byte {
	dst = append(dst, small)
	for _, item := range items {
		dst = appendItem(dst, item)
	}
	return dst
}

func appendItem(dst, item []byte) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(item))), item...)
}

// Empty is the size in bytes of an encoded collection that has no items.
const Empty = 1

// itemSize returns how many bytes of a value an item of n bytes takes.
func itemSize(n int) int { return numberSize(n) + n }

// numberSize returns how many bytes a number takes: each has 7 bits of it.
func numberSize(n int) int { return (bits.Len(uint(n)|1) + 6) / 7 }

func sizeOf(items [][]byte) (size int) {
	for _, item := range items {
		size += itemSize(len(item))
	}
	return size
}

// AppendScore encodes the score of a sorted set member and appends it to dst.
func AppendScore(dst []byte, score float64) []byte {
	return binary.BigEndian.AppendUint64(dst, math.Float64bits(score))
}

// ScoreSize is the size in bytes of an encoded score.
const ScoreSize = 8

// Score decodes a score that [AppendScore] encoded. It reports false if item is not a score.
func Score(item []byte) (score float64, ok bool) {
	if len(item) != ScoreSize {
		return 0, false
	}
	return math.Float64frombits(binary.BigEndian.Uint64(item)), true
}
