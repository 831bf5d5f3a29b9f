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
	index   []uint16 // open addressing, at most half full; each slot is 0, or 1 + a position in entries
}

type requestEntry struct {
	request kv.RequestID
	version kv.Version
}

// removed is the version of an entry that has been removed. The entry keeps its slot.
var removed = kv.Version{Origin: 2}

// slot returns the slot that holds a request, or the empty slot where it belongs. The index must not be empty.
func (t *requestTable) slot(r kv.RequestID) *uint16 {
	const odd = 0x9e3779b97f4a7c15 // clients may number their requests, so all bits have to be mixed
	hi, lo := bits.Mul64(binary.LittleEndian.Uint64(r[:8]), odd)
	hi, lo = bits.Mul64(hi^lo^binary.LittleEndian.Uint64(r[8:]), odd)
	for i := hi ^ lo; ; i++ { // Bound: half of the slots are empty.
		if s := &t.index[i&uint64(len(t.index)-1)]; *s == 0 || t.entries[*s-1].request == r {
			return s
		}
	}
}

func (t *requestTable) get(r kv.RequestID) (kv.Version, bool) {
	if len(t.entries) == 0 {
		return kv.Version{}, false
	}
	if s := *t.slot(r); s != 0 && t.entries[s-1].version != removed {
		return t.entries[s-1].version, true
	}
	return kv.Version{}, false
}

func (t *requestTable) set(r kv.RequestID, v kv.Version) {
	if len(t.entries) == cap(t.entries) {
		t.grow()
	}
	s := t.slot(r)
	if *s == 0 {
		t.entries = append(t.entries, requestEntry{request: r})
		*s = uint16(len(t.entries))
	}
	t.entries[*s-1].version = v
}

// remove removes a request if it has version v.
func (t *requestTable) remove(r kv.RequestID, v kv.Version) {
	if known, ok := t.get(r); ok && known == v {
		t.entries[*t.slot(r)-1].version = removed
	}
}

// grow doubles the capacity. Tables start small, because a simulation has thousands of servers.
func (t *requestTable) grow() {
	size := max(2*cap(t.entries), 2)
	t.entries = append(make([]requestEntry, 0, size), t.entries...)
	t.index = make([]uint16, 2*size)
	for i := range t.entries {
		*t.slot(t.entries[i].request) = uint16(i + 1)
	}
}

func (t *requestTable) full() bool { return len(t.entries) >= requestGeneration }

func (t *requestTable) clear() {
	t.entries = t.entries[:0]
	clear(t.index)
}
