package store

import (
	"encoding/binary"
	"fmt"

	"github.com/chordkv/chord/node/kv"
)

// An entry of the hash tree's journal is a sequence of items, in which the writes come first. Integers are big endian.
//
//	'w' | digits (12) | size class | old version (16) | new version (16) | length of the key (uvarint) | key
//	'd' | digits (12) | size class | change of the sum (8) | change of the count (8)
//	's' | digits (12) | depth | the stored form of the block at that site
//	'l' | digits (12) | depth: the block at that site is a leaf
//	'i' | changes of the time index's counters (3 * 8)
//	'k' | changes of the census, up to the end of the entry; see tally.append
//	'u'   the census is no longer valid
const (
	itemWrite  byte = 'w'
	itemDelta  byte = 'd'
	itemShape  byte = 's'
	itemLeaf   byte = 'l'
	itemCounts byte = 'i'

	itemCensus   byte = 'k'
	itemNoCensus byte = 'u'

	itemHeaderBytes = 1 + digitsBytes + 1
)

// keyWrite replaces one version of a key with another. A zero version means that there is no record.
type keyWrite struct {
	prefix   digits
	key      []byte
	old, new kv.Version
	size     sizeClass // of the new record
}

func (w *keyWrite) delta() delta {
	d := delta{prefix: w.prefix, size: w.size}
	if !w.old.IsZero() {
		d.count--
		d.hash -= EntryHash(w.key, w.old)
	}
	if !w.new.IsZero() {
		d.count++
		d.hash += EntryHash(w.key, w.new)
	}
	return d
}

func appendItemHeader(dst []byte, kind byte, prefix digits, last byte) []byte {
	return append(prefix.append(append(dst, kind)), last)
}

func appendWrite(dst []byte, w *keyWrite) []byte {
	dst = appendItemHeader(dst, itemWrite, w.prefix, byte(w.size))
	for _, n := range [...]uint64{w.old.Time, w.old.Origin, w.new.Time, w.new.Origin} {
		dst = binary.BigEndian.AppendUint64(dst, n)
	}
	return append(binary.AppendUvarint(dst, uint64(len(w.key))), w.key...)
}

// decode parses the write at the start of raw, and returns its length, or 0 if raw does not start with a write. The key
// shares the memory of raw.
func (w *keyWrite) decode(raw []byte) int {
	const fixed = itemHeaderBytes + 4*8
	if len(raw) <= fixed || raw[0] != itemWrite {
		return 0
	}
	length, n := binary.Uvarint(raw[fixed:])
	if n <= 0 || length > uint64(len(raw)-fixed-n) {
		return 0
	}
	end := fixed + n + int(length)
	field := func(i int) uint64 { return binary.BigEndian.Uint64(raw[itemHeaderBytes+8*i:]) }
	w.prefix, w.size, w.key = decodeDigits(raw[1:]), sizeClass(raw[itemHeaderBytes-1]), raw[fixed+n:end:end]
	w.old, w.new = kv.Version{Time: field(0), Origin: field(1)}, kv.Version{Time: field(2), Origin: field(3)}
	return end
}

// appendDelta appends a change of a leaf's sums that names no key.
func appendDelta(dst []byte, d delta) []byte {
	dst = appendItemHeader(dst, itemDelta, d.prefix, byte(d.size))
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(dst, d.hash), uint64(d.count))
}

// appendShape appends the new shape of a block whose sums have not changed.
func appendShape(dst []byte, at site, b *block) []byte {
	return b.append(appendItemHeader(dst, itemShape, at.prefix, byte(at.depth)))
}

// appendCounts appends a change of the time index's counters, unless the change is zero.
func appendCounts(dst []byte, c indexCounts) []byte {
	if c == (indexCounts{}) {
		return dst
	}
	return c.append(append(dst, itemCounts))
}

var errJournal = fmt.Errorf("%w: its journal has an invalid entry", errTree)

// replay applies a journal entry to a tree, to the counters of the time index, and to a census.
func replay(entry []byte, root *block, counts *indexCounts, keys *censusState) (err error) {
	var w keyWrite
	for len(entry) > 0 {
		switch n := w.decode(entry); {
		case n > 0:
			root.add(site{}, w.delta())
			entry = entry[n:]
		case entry[0] == itemDelta && len(entry) >= itemHeaderBytes+16:
			sums := entry[itemHeaderBytes:]
			root.add(site{}, delta{
				prefix: decodeDigits(entry[1:]), size: sizeClass(entry[itemHeaderBytes-1]),
				hash: binary.BigEndian.Uint64(sums), count: int64(binary.BigEndian.Uint64(sums[8:])),
			})
			entry = sums[16:]
		case entry[0] == itemShape && len(entry) >= itemHeaderBytes:
			at := site{decodeDigits(entry[1:]), int(entry[itemHeaderBytes-1])}
			var shape block
			if entry, err = shape.load(entry[itemHeaderBytes:], at.depth); err != nil {
				return err
			}
			// A store with a full disk journals neither shapes nor corrections, so a later shape may not fit.
			if b := root.find(at); b != nil && b.summary() == shape.summary() {
				b.reshape(&shape)
			}
		case entry[0] == itemLeaf && len(entry) >= itemHeaderBytes:
			if b := root.find(site{decodeDigits(entry[1:]), int(entry[itemHeaderBytes-1])}); b != nil {
				b.kids.Store(nil)
			}
			entry = entry[itemHeaderBytes:]
		case entry[0] == itemCounts && len(entry) > indexCountsBytes:
			*counts = counts.plus(decodeIndexCounts(entry[1:]))
			entry = entry[1+indexCountsBytes:]
		case entry[0] == itemCensus:
			return keys.table.load(entry[1:])
		case entry[0] == itemNoCensus:
			keys.discard()
			entry = entry[1:]
		default:
			return errJournal
		}
	}
	return nil
}
