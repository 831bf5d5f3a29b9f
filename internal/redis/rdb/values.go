package rdb

import (
	"errors"
	"math"
	"strconv"
)

// Visitor receives the parts of a value. It may keep the slices, but must not modify them.
type Visitor interface {
	// Item receives a string value, or one element of a list or set.
	Item(item []byte)
	// Field receives one field of a hash. Its expiry is in Unix milliseconds, or 0 if the field has no TTL.
	Field(name, value []byte, expires int64)
	// Member receives one member of a sorted set. Members come in no particular order.
	Member(name []byte, score float64)
	// Entry receives one entry of a stream, with alternating field names and values. Entries come in order.
	Entry(id ID, fields [][]byte)
	// Stream receives the rest of a stream, after its entries.
	Stream(s *StreamState)
}

type discard struct{}

func (discard) Item([]byte)                 {}
func (discard) Field([]byte, []byte, int64) {}
func (discard) Member([]byte, float64)      {}
func (discard) Entry(ID, [][]byte)          {}
func (discard) Stream(*StreamState)         {}

// ErrTooLong means that a value is incomplete, because a part of it exceeds the Reader's limit. Reading can continue
// with the next key.
var ErrTooLong = errors.New("a string in the value is too long")

// Value passes the value of the key that Next has returned to v. It may be called once for each key.
func (r *Reader) Value(v Visitor) error {
	e := r.unread
	r.unread, r.visitor, r.tooLong = nil, v, false
	if e != nil {
		e.read(r)
	}
	if r.err == nil && r.tooLong {
		return ErrTooLong
	}
	return r.err
}

// encoding is one way to store a value.
type encoding struct {
	of   Type
	read func(r *Reader)
}

// encodings are indexed by the byte that precedes a key.
var encodings = [...]*encoding{
	0:  {String, (*Reader).item},
	1:  {List, (*Reader).items},
	2:  {Set, (*Reader).items},
	3:  {SortedSet, func(r *Reader) { r.repeat(func() { r.member(r.element(), r.textScore()) }) }},
	4:  {Hash, func(r *Reader) { r.repeat(func() { r.field(r.element(), r.element(), 0) }) }},
	5:  {SortedSet, func(r *Reader) { r.repeat(func() { r.member(r.element(), r.binaryScore()) }) }},
	7:  {Module, (*Reader).skipModuleData},
	9:  {Hash, (*Reader).zipmap},
	10: {List, func(r *Reader) { r.packedItems(ziplist) }},
	11: {Set, func(r *Reader) { r.packedItems(intset) }},
	12: {SortedSet, func(r *Reader) { r.packedMembers(ziplist) }},
	13: {Hash, func(r *Reader) { r.packedFields(ziplist, false) }},
	14: {List, func(r *Reader) { r.repeat(func() { r.packedItems(ziplist) }) }},
	15: {Stream, func(r *Reader) { r.stream(streamOfRedis5) }},
	16: {Hash, func(r *Reader) { r.packedFields(listpack, false) }},
	17: {SortedSet, func(r *Reader) { r.packedMembers(listpack) }},
	18: {List, func(r *Reader) { r.repeat(r.listNode) }},
	19: {Stream, func(r *Reader) { r.stream(streamWithCounters) }},
	20: {Set, func(r *Reader) { r.packedItems(listpack) }},
	21: {Stream, func(r *Reader) { r.stream(streamWithActiveTime) }},
	22: {Hash, func(r *Reader) { r.expiringFields(1) }},
	23: {Hash, func(r *Reader) { r.packedFields(listpack, true) }},
	24: {Hash, func(r *Reader) { r.expiringFields(r.integer(8)) }},
	25: {Hash, func(r *Reader) { r.skip(8); r.packedFields(listpack, true) }},
	26: {Stream, func(r *Reader) { r.stream(streamWithProducers) }},
	27: {Stream, func(r *Reader) { r.stream(streamWithReleased) }},
	28: {Array, (*Reader).skipArray},
}

// prereleaseModule is a module value that cannot be skipped without its module.
const prereleaseModule = 6

// Valkey shares the encodings below firstDivergent with Redis, and uses that number for a hash with field TTLs.
const firstDivergent = 22

var valkeyHash = &encoding{Hash, func(r *Reader) {
	r.repeat(func() { r.field(r.element(), r.element(), max(r.integer(8), 0)) })
}}

// encodingOf returns nil for an unknown code.
func (r *Reader) encodingOf(code byte) *encoding {
	switch {
	case r.valkey && code == firstDivergent:
		return valkeyHash
	case r.valkey && code > firstDivergent, int(code) >= len(encodings):
		return nil
	}
	return encodings[code]
}

// element reads a string that is part of a value.
func (r *Reader) element() []byte {
	b := r.string(r.limit)
	r.tooLong = r.tooLong || b == nil
	return b
}

// visiting reports whether the value is complete so far, including these strings.
func (r *Reader) visiting(strings ...[]byte) bool {
	for _, s := range strings {
		r.tooLong = r.tooLong || len(s) > r.limit
	}
	return r.err == nil && !r.tooLong
}

// maxPacked is how far a compact encoding may exceed the limit for one element. With default settings, a server keeps
// such encodings below 100 KB, unless they hold a single element.
const maxPacked = 64 << 20

// eachPacked reads a compact encoding, and calls read until no items are left.
func (r *Reader) eachPacked(kind packing, read func(p *packed)) {
	b := r.string(r.limit + maxPacked)
	if b == nil {
		r.tooLong = true
		return
	}
	for p := r.unpack(kind, b); p.more(); {
		read(p)
	}
}

func (r *Reader) item() {
	if item := r.element(); r.visiting() {
		r.visitor.Item(item)
	}
}

func (r *Reader) items() { r.repeat(r.item) }

func (r *Reader) packedItems(kind packing) {
	r.eachPacked(kind, func(p *packed) {
		if item := p.string(); r.visiting(item) {
			r.visitor.Item(item)
		}
	})
}

// listNode reads a part of a list, which is one large element or a listpack.
func (r *Reader) listNode() {
	const plain, packed = 1, 2
	switch container := r.length(); container {
	case plain:
		r.item()
	case packed:
		r.packedItems(listpack)
	default:
		r.corrupt("unknown list container %d", container)
	}
}

func (r *Reader) field(name, value []byte, expires int64) {
	if r.visiting(name, value) {
		r.visitor.Field(name, value, expires)
	}
}

func (r *Reader) packedFields(kind packing, expiring bool) {
	r.eachPacked(kind, func(p *packed) {
		name, value, expires := p.string(), p.string(), int64(0)
		if expiring {
			expires = p.integer()
		}
		r.field(name, value, expires)
	})
}

// expiringFields reads a hash in which each field is preceded by 0, or by its expiry relative to earliest plus 1.
func (r *Reader) expiringFields(earliest int64) {
	r.repeat(func() {
		expires := int64(r.length())
		if expires != 0 {
			expires += earliest - 1
		}
		r.field(r.element(), r.element(), expires)
	})
}

func (r *Reader) member(name []byte, score float64) {
	if math.IsNaN(score) {
		r.corrupt("a score is not a number")
	}
	if r.visiting(name) {
		r.visitor.Member(name, score)
	}
}

func (r *Reader) packedMembers(kind packing) {
	r.eachPacked(kind, func(p *packed) { r.member(p.string(), parseScore(p.string())) })
}

func (r *Reader) binaryScore() float64 { return math.Float64frombits(uint64(r.integer(8))) }

// textScore reads a score in decimal. The three highest lengths stand for special values.
func (r *Reader) textScore() float64 {
	switch n := r.byte(); n {
	case 253:
		return math.NaN()
	case 254:
		return math.Inf(1)
	case 255:
		return math.Inf(-1)
	default:
		return parseScore(r.bytes(uint64(n)))
	}
}

// parseScore returns NaN if text is not a number.
func parseScore(text []byte) float64 {
	score, err := strconv.ParseFloat(string(text), 64)
	if err != nil {
		return math.NaN()
	}
	return score
}
