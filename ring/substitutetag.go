package ring

import (
	"bytes"
	"encoding/binary"
)

// NearTagBytes is the length of the result of [NearTag].
const NearTagBytes = 7

// nearBits is the number of leading bits that the positions of a key and of its NearTag have in common. The search
// takes about a millisecond, and each additional bit would double that time.
const nearBits = 26

// NearTag returns a short hash tag that places other keys next to the given key on the ring. Normally, those keys would
// include the given key's own hash tag in their names. Use NearTag as a substitute if that tag is empty, is too long or
// contains a closing brace.
//
// Under the placement rule [BySlot], a key with the substitute tag is in the same Redis Cluster hash slot as the given
// key. The distance between the two keys is less than 1/2^26 of the ring, so they are almost certainly in the same key
// range. The substitute tag never contains a closing brace.
func NearTag(key []byte) []byte {
	place := bySlot(key)
	want := binary.BigEndian.Uint32(place[:]) >> (32 - nearBits)
	// The last two bytes, XORed with the CRC of the bytes before them, determine the CRC of the whole tag.
	var last uint16
	for slot := Slot(key); int(crc16([]byte{byte(last >> 8), byte(last)})%Slots) != slot; {
		last++
	}
	tag := make([]byte, NearTagBytes)
	for n := uint32(0); ; n++ {
		tag[0] = '~'
		binary.BigEndian.PutUint32(tag[1:], n)
		binary.BigEndian.PutUint16(tag[5:], crc16(tag[:5])^last)
		if bytes.IndexByte(tag, '}') >= 0 {
			continue
		}
		if place = bySlot(tag); binary.BigEndian.Uint32(place[:])>>(32-nearBits) == want {
			return tag
		}
	}
}
