package ring

import (
	"bytes"
	"encoding/binary"
	"fmt"
)

// Placement is the rule that maps keys to ring positions. All servers of a ring use the same rule, and a ring's rule
// never changes. The zero value is BySHA256, which is the simulator's default.
type Placement uint8

// The placement rules.
const (
	// BySHA256 places a key at its [Hash].
	BySHA256 Placement = iota
	// BySlot places a key by its Redis Cluster hash slot, so that keys with the same hash tag are adjacent on the ring.
	// See [Placement.Of].
	BySlot
	// Unplaced means that the server has not joined a ring yet, so keys have no positions.
	Unplaced
)

var placements = [...]string{"sha256", "slot"}

// String returns the rule's name, as ParsePlacement accepts it.
func (p Placement) String() string {
	if int(p) >= len(placements) {
		return "unplaced"
	}
	return placements[p]
}

// ParsePlacement parses "sha256" or "slot".
func ParsePlacement(s string) (Placement, error) {
	for p, name := range placements {
		if s == name {
			return Placement(p), nil
		}
	}
	return Unplaced, fmt.Errorf(`the key placement must be "slot" or "sha256", but is %q`, s)
}

// MarshalText implements encoding.TextMarshaler using String.
func (p Placement) MarshalText() ([]byte, error) { return []byte(p.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler using ParsePlacement.
func (p *Placement) UnmarshalText(text []byte) (err error) {
	*p, err = ParsePlacement(string(text))
	return err
}

// Of returns a key's ring position. With BySlot, the position depends on the key's hash tag (see [Tag]) and consists of
// these bits:
//
//	0 to 13    the slot: CRC16 (XMODEM) of the tag, modulo 16,384
//	14 to 47   the first 34 bits of the tag's SHA-256
//	48 to 159  bits 48 to 159 of the key's SHA-256
//
// Of panics if p is Unplaced.
func (p Placement) Of(key []byte) ID {
	switch p {
	case BySHA256:
		return Hash(key)
	case BySlot:
		return bySlot(key)
	}
	panic("ring: cannot place a key before the placement is set")
}

func bySlot(key []byte) ID {
	id, tag := Hash(key), Tag(key)
	head := id
	if len(tag) < len(key) {
		head = Hash(tag)
	}
	first := uint64(crc16(tag))<<50 | binary.BigEndian.Uint64(head[:8])>>14 // the shift leaves 14 bits of the CRC
	binary.BigEndian.PutUint16(id[0:], uint16(first>>48))
	binary.BigEndian.PutUint32(id[2:], uint32(first>>16))
	return id
}

// Slots is the number of hash slots, the same as in Redis Cluster.
const Slots = 1 << 14

// Slot returns a key's Redis Cluster hash slot.
func Slot(key []byte) int { return int(crc16(Tag(key)) % Slots) }

// blocks is the prefix of the keys that store the blocks of large values. The rest of such a key is random bytes, so
// braces in it do not form a hash tag.
var blocks = []byte("\x00chord.block\x00")

// Tag returns a key's hash tag, as Redis Cluster defines it: the text between the first { and the next }. If the key
// has no such pair of braces, or the braces are empty, Tag returns the whole key.
func Tag(key []byte) []byte {
	open := bytes.IndexByte(key, '{')
	if open < 0 || bytes.HasPrefix(key, blocks) {
		return key
	}
	if n := bytes.IndexByte(key[open+1:], '}'); n > 0 {
		return key[open+1:][:n]
	}
	return key
}

// crcTable holds the CRC16 of each byte value.
var crcTable = func() (table [256]uint16) {
	for i := range table {
		crc := uint16(i) << 8
		for range 8 {
			carry := crc >> 15
			crc = crc<<1 ^ carry*0x1021
		}
		table[i] = crc
	}
	return table
}()

// crc16 is CRC-16/XMODEM: polynomial 0x1021, initial value 0, nothing reflected.
func crc16(b []byte) (crc uint16) {
	for _, c := range b {
		crc = crc<<8 ^ crcTable[byte(crc>>8)^c]
	}
	return crc
}

// TagArc returns the key range that contains all keys with the same hash tag as key. Only the placement BySlot keeps
// those keys together, so TagArc returns false for any other placement.
func (p Placement) TagArc(key []byte) (Arc, bool) {
	if p != BySlot {
		return Arc{}, false
	}
	a := Arc{After: bySlot(key)}
	clear(a.After[tagBytes:])
	a.Through = a.After
	for i := range a.Through[tagBytes:] {
		a.Through[tagBytes+i] = 0xff
	}
	return a, true
}

// tagBytes is the number of leading bytes of a key's position that depend only on its hash tag.
const tagBytes = 6
