package replica

import (
	"encoding/binary"
	"math/bits"

	"github.com/chordkv/chord/node/kv"
)

// requestTable maps at most requestGeneration requests to versions. It takes half the memory of a Go map, and every
// busy server has 128 full tables. The zero value is empty.
type requestTable struct {
	entries []requestEntry
	index   []uint16 // open addressing, at most half full; each slot is 0, or a tag plus 1 + a position in entries
}

// positionMask selects the position in a slot. The remaining bits, the tag, are from the request's hash. They let a
// search pass most slots of other requests without the CPU cache miss of reading their entries.
const positionMask uint16 = 2*requestGeneration - 1

type requestEntry struct {
	request kv.RequestID
	version kv.Version
}

// removed is the version of an entry that has been removed. The entry keeps its slot.
var removed = kv.Version{Origin: 2}

// slot returns the slot that holds a request, or the empty slot where it belongs, and the request's tag. The index
// must not be empty.
func (t *requestTable) slot(r kv.RequestID) (s *uint16, tag uint16) {
	const odd = 0x9e3779b97f4a7c15 // clients may number their requests, so all bits have to be mixed
	hi, lo := bits.Mul64(binary.LittleEndian.Uint64(r[:8]), odd)
	hi, lo = bits.Mul64(hi^lo^binary.LittleEndian.Uint64(r[8:]), odd)
	tag = uint16((hi^lo)>>48) &^ positionMask
	for i := hi ^ lo; ; i++ { // Bound: half of the slots are empty.
		s = &t.index[i&uint64(len(t.index)-1)]
		if *s == 0 || (*s&^positionMask == tag && t.entry(*s).request == r) {
			return s, tag
		}
	}
}

// entry returns the entry of a slot that is not empty.
func (t *requestTable) entry(slot uint16) *requestEntry { return &t.entries[slot&positionMask-1] }

func (t *requestTable) get(r kv.RequestID) (kv.Version, bool) {
	if len(t.entries) == 0 {
		return kv.Version{}, false
	}
	if s, _ := t.slot(r); *s != 0 && t.entry(*s).version != removed {
		return t.entry(*s).version, true
	}
	return kv.Version{}, false
}

func (t *requestTable) set(r kv.RequestID, v kv.Version) {
	if len(t.entries) == cap(t.entries) {
		t.grow()
	}
	s, tag := t.slot(r)
	if *s == 0 {
		t.entries = append(t.entries, requestEntry{request: r})
		*s = tag | uint16(len(t.entries))
	}
	t.entry(*s).version = v
}

// remove removes a request if it has version v.
func (t *requestTable) remove(r kv.RequestID, v kv.Version) {
	if known, ok := t.get(r); ok && known == v {
		s, _ := t.slot(r)
		t.entry(*s).version = removed
	}
}

// grow doubles the capacity. Tables start small, because a simulation has thousands of servers.
func (t *requestTable) grow() {
	size := max(2*cap(t.entries), 2)
	t.entries = append(make([]requestEntry, 0, size), t.entries...)
	t.index = make([]uint16, 2*size)
	for i := range t.entries {
		s, tag := t.slot(t.entries[i].request)
		*s = tag | uint16(i+1)
	}
}

func (t *requestTable) full() bool { return len(t.entries) >= requestGeneration }

func (t *requestTable) clear() {
	t.entries = t.entries[:0]
	clear(t.index)
}
