package replica

import (
	"encoding/binary"
	"math/bits"
	"unsafe"

	"github.com/chordkv/chord/internal/base/prefetch"
	"github.com/chordkv/chord/node/kv"
)

// requestTable maps requests to versions. It has two generations of at most requestGeneration requests each. It takes
// half the memory of Go maps, and every busy server has 64 full tables. The zero value is empty.
type requestTable struct {
	entries [2][]requestEntry // by generation
	// index holds a hash table for each generation, with open addressing and at most half full. Each slot is 0, or a tag
	// plus 1 + a position in entries. The tables are interleaved, so that searching both costs one CPU cache miss.
	index [][2]uint16
	young int // the number of the generation that receives new requests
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

func hashOf(r kv.RequestID) uint64 {
	const odd = 0x9e3779b97f4a7c15 // clients may number their requests, so all bits have to be mixed
	hi, lo := bits.Mul64(binary.LittleEndian.Uint64(r[:8]), odd)
	hi, lo = bits.Mul64(hi^lo^binary.LittleEndian.Uint64(r[8:]), odd)
	return hi ^ lo
}

func tagOf(hash uint64) uint16 { return uint16(hash>>48) &^ positionMask }

// search returns a request's slot and entry in one generation. If the request has no entry, the slot is the empty one
// where it belongs. The index must not be empty.
func (t *requestTable) search(generation int, r kv.RequestID, hash uint64) (*uint16, *requestEntry) {
	for i := hash; ; i++ { // Bound: half of the slots are empty.
		slot := &t.index[i&uint64(len(t.index)-1)][generation]
		if *slot == 0 {
			return slot, nil
		}
		if *slot&^positionMask != tagOf(hash) {
			continue
		}
		if e := &t.entries[generation][*slot&positionMask-1]; e.request == r {
			return slot, e
		}
	}
}

// prefetch starts loading the slots at which the searches for a request begin, and the next free entry.
func (t *requestTable) prefetch(r kv.RequestID) {
	if len(t.index) > 0 {
		prefetch.Line(unsafe.Pointer(&t.index[hashOf(r)&uint64(len(t.index)-1)]))
	}
	if entries := t.entries[t.young]; len(entries) < cap(entries) {
		prefetch.Line(unsafe.Pointer(unsafe.SliceData(entries[len(entries):])))
	}
}

// get returns a request's version in the younger generation, or else in the older one.
func (t *requestTable) get(r kv.RequestID) (kv.Version, bool) {
	if len(t.index) == 0 {
		return kv.Version{}, false
	}
	hash := hashOf(r)
	for _, generation := range [...]int{t.young, 1 - t.young} {
		if _, e := t.search(generation, r, hash); e != nil && e.version != removed {
			return e.version, true
		}
	}
	return kv.Version{}, false
}

// set stores a request's version in the younger generation, which must not be full.
func (t *requestTable) set(r kv.RequestID, v kv.Version) {
	entries := &t.entries[t.young]
	if len(*entries) == cap(*entries) {
		t.grow()
	}
	hash := hashOf(r)
	slot, e := t.search(t.young, r, hash)
	if e != nil {
		e.version = v
		return
	}
	*entries = append(*entries, requestEntry{r, v})
	*slot = tagOf(hash) | uint16(len(*entries))
}

// remove removes a request from each generation in which it has version v.
func (t *requestTable) remove(r kv.RequestID, v kv.Version) {
	if len(t.index) == 0 {
		return
	}
	for generation := range t.entries {
		if _, e := t.search(generation, r, hashOf(r)); e != nil && e.version == v {
			e.version = removed
		}
	}
}

// grow doubles the capacity of the younger generation. Tables start small, because a simulation has thousands of
// servers.
func (t *requestTable) grow() {
	entries := &t.entries[t.young]
	size := max(2*cap(*entries), 2)
	*entries = append(make([]requestEntry, 0, size), *entries...)
	if len(t.index) >= 2*size {
		return
	}
	t.index = make([][2]uint16, 2*size)
	for generation := range t.entries {
		for i, e := range t.entries[generation] {
			hash := hashOf(e.request)
			slot, _ := t.search(generation, e.request, hash)
			*slot = tagOf(hash) | uint16(i+1)
		}
	}
}

func (t *requestTable) full() bool { return len(t.entries[t.young]) >= requestGeneration }

// turn drops the older generation, and starts a new one in its memory.
func (t *requestTable) turn() {
	t.young = 1 - t.young
	t.entries[t.young] = t.entries[t.young][:0]
	for i := range t.index {
		t.index[i][t.young] = 0
	}
}
