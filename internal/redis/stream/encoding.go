package stream

import (
	"encoding/binary"
	"slices"
)

// The first bytes of the keys of records. See the package documentation.
const (
	groupKind = 'a' + iota
	consumerKind
	pendingKind
	ownedKind
	nodeKind
	entryKind
)

const idBytes = 16

var (
	nodePrefix  = []byte{nodeKind}
	entryPrefix = []byte{entryKind}
)

// prefix returns the start of the keys of one kind that belong to a group, or to a consumer of a group.
func prefix(kind byte, names ...[]byte) []byte { return appendTexts([]byte{kind}, names) }

// keyOf returns the key that consists of a prefix and an ID.
func keyOf(prefix []byte, id ID) []byte {
	key := append(make([]byte, 0, len(prefix)+idBytes+1), prefix...)
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(key, id.Ms), id.Seq)
}

// idOf returns the ID at the end of a key.
func idOf(key []byte) ID {
	if len(key) < idBytes {
		return ID{}
	}
	key = key[len(key)-idBytes:]
	return ID{binary.BigEndian.Uint64(key), binary.BigEndian.Uint64(key[8:])}
}

// after returns the least key that is greater than all keys with the prefix.
func after(prefix []byte) []byte {
	end := slices.Clone(prefix)
	for end[len(end)-1] == 0xff {
		end = end[:len(end)-1]
	}
	end[len(end)-1]++
	return end
}

func appendTexts(dst []byte, texts [][]byte) []byte {
	size := 0
	for _, text := range texts {
		size += len(text) + 2
	}
	dst = slices.Grow(dst, size)
	for _, text := range texts {
		dst = append(binary.AppendUvarint(dst, uint64(len(text))), text...)
	}
	return dst
}

func appendNumbers(dst []byte, numbers ...int64) []byte {
	for _, n := range numbers {
		dst = binary.AppendVarint(dst, n)
	}
	return dst
}

func appendIDs(dst []byte, ids ...ID) []byte {
	for _, id := range ids {
		dst = binary.AppendUvarint(binary.AppendUvarint(dst, id.Ms), id.Seq)
	}
	return dst
}

// decoder reads the fields of a record. Past the end, or after invalid bytes, it returns zero values.
type decoder struct {
	rest []byte
	bad  bool
}

// skip consumes a varint, given the size that package binary has reported.
func (d *decoder) skip(size int) {
	if size <= 0 {
		d.rest, d.bad = nil, true
		return
	}
	d.rest = d.rest[size:]
}

func (d *decoder) unsigned() uint64 {
	n, size := binary.Uvarint(d.rest)
	d.skip(size)
	return n
}

func (d *decoder) number() int64 {
	n, size := binary.Varint(d.rest)
	d.skip(size)
	return n
}

func (d *decoder) id() ID { return ID{d.unsigned(), d.unsigned()} }

func (d *decoder) text() (text []byte) {
	n := d.unsigned()
	if n > uint64(len(d.rest)) {
		d.skip(0)
		return nil
	}
	text, d.rest = d.rest[:n:n], d.rest[n:]
	return text
}

// appendDecoded appends the texts that appendTexts has encoded. They alias encoded.
func appendDecoded(texts [][]byte, encoded []byte) [][]byte {
	for d := (decoder{rest: encoded}); len(d.rest) > 0; {
		texts = append(texts, d.text())
	}
	return texts
}
