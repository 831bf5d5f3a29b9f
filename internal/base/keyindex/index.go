package keyindex

import (
	"bytes"
	"hash/maphash"
)

// Index is a hash table with linear probing. The zero value is empty.
type Index struct {
	slots []slot // the length is a power of two, and at least half of the slots are free
	n     int
}

type slot struct {
	hash   uint32
	number uint32 // the key's position plus one, or 0 in a free slot
}

const minSlots = 512

// The seed is random, so that clients cannot choose colliding keys. No result depends on it.
var seed = maphash.MakeSeed()

// Len returns the number of keys.
func (x *Index) Len() int { return x.n }

// Append adds a key at the position Len. The index must not contain the key yet.
func (x *Index) Append(key []byte) {
	if 2*x.n == len(x.slots) {
		old := x.slots
		x.slots = make([]slot, max(minSlots, 2*len(old)))
		for _, s := range old {
			if s.number != 0 {
				x.insert(s)
			}
		}
	}
	x.n++
	x.insert(slot{uint32(maphash.Bytes(seed, key)), uint32(x.n)})
}

func (x *Index) insert(s slot) {
	mask := uint32(len(x.slots) - 1)
	i := s.hash & mask
	for x.slots[i].number != 0 {
		i = (i + 1) & mask
	}
	x.slots[i] = s
}

// Find returns the position of a key. keyAt must return the key that was appended at a position.
func (x *Index) Find(key []byte, keyAt func(position int) []byte) (position int, found bool) {
	if x.n == 0 {
		return 0, false
	}
	hash, mask := uint32(maphash.Bytes(seed, key)), uint32(len(x.slots)-1)
	for i := hash & mask; x.slots[i].number != 0; i = (i + 1) & mask {
		position = int(x.slots[i].number - 1)
		if x.slots[i].hash == hash && bytes.Equal(keyAt(position), key) {
			return position, true
		}
	}
	return 0, false
}
