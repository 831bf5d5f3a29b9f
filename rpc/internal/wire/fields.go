package wire

import (
	"encoding/binary"
	"unsafe"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/chordkv/chord/node"
)

// The messages that carry records are encoded and decoded by hand, because the generated types of package chordv1 would
// need an allocation for nearly every field of every record. The wire format is the same, and the .proto files describe
// it.

// appendTag uses binary.AppendUvarint, as do the other encoders, because protowire.AppendVarint cannot be inlined.
func appendTag(b []byte, field protowire.Number, kind protowire.Type) []byte {
	return binary.AppendUvarint(b, protowire.EncodeTag(field, kind))
}

// appendUint appends a varint field, which may also be a bool or an enum. It omits the field if v is 0.
func appendUint(b []byte, field protowire.Number, v uint64) []byte {
	if v == 0 {
		return b
	}
	return binary.AppendUvarint(appendTag(b, field, protowire.VarintType), v)
}

func appendBool(b []byte, field protowire.Number, v bool) []byte {
	if v {
		return appendUint(b, field, 1)
	}
	return b
}

func appendFixed(b []byte, field protowire.Number, v uint64) []byte {
	if v == 0 {
		return b
	}
	return protowire.AppendFixed64(appendTag(b, field, protowire.Fixed64Type), v)
}

func appendBytes[T []byte | ~string](b []byte, field protowire.Number, v T) []byte {
	if len(v) == 0 {
		return b
	}
	return append(binary.AppendUvarint(appendTag(b, field, protowire.BytesType), uint64(len(v))), v...)
}

// begin starts a nested message, and reserves one byte for its length. The caller appends the contents, and then passes
// the returned offset to the function end.
func begin(b []byte, field protowire.Number) (_ []byte, at int) {
	b = append(appendTag(b, field, protowire.BytesType), 0)
	return b, len(b)
}

// end writes the length of the nested message that starts at the given offset. If the length needs more than one byte,
// end moves the contents to make room.
func end(b []byte, at int) []byte {
	n := len(b) - at
	if more := protowire.SizeVarint(uint64(n)) - 1; more > 0 {
		b = append(b, make([]byte, more)...)
		copy(b[at+more:], b[at:at+n])
	}
	binary.AppendUvarint(b[:at-1], uint64(n))
	return b
}

// appendGenerated appends a nested message of a generated type.
func appendGenerated(b []byte, field protowire.Number, m generated) []byte {
	n := m.SizeVT()
	b = binary.AppendUvarint(appendTag(b, field, protowire.BytesType), uint64(n))
	b = append(b, make([]byte, n)...)
	_, _ = m.MarshalToSizedBufferVT(b[len(b)-n:]) // fails only if the buffer is too small
	return b
}

// fields iterates over the fields of a message.
type fields struct {
	rest   []byte
	number protowire.Number
	uint   uint64 // the value of a varint or fixed64 field
	bytes  []byte // the value of a length-delimited field
	err    error
}

// next advances to the next field. It returns false at the end of the message, or if the message is corrupt.
func (f *fields) next() bool {
	if len(f.rest) == 0 || f.err != nil {
		return false
	}
	if b := f.rest; len(b) >= 2 && b[0] >= 1<<3 && b[0]|b[1] < 0x80 { // fast path: the tag and the next varint have one byte each
		number, end := protowire.Number(b[0]>>3), 2+int(b[1])
		switch kind := protowire.Type(b[0] & 7); {
		case kind == protowire.VarintType:
			f.number, f.uint, f.bytes, f.rest = number, uint64(b[1]), nil, b[2:]
			return true
		case kind == protowire.BytesType && end <= len(b):
			f.number, f.uint, f.bytes, f.rest = number, 0, b[2:end:end], b[end:]
			return true
		}
	}
	if b := f.rest; len(b) >= 9 && b[0] >= 1<<3 && b[0]&0x87 == byte(protowire.Fixed64Type) { // versions and ballots
		f.number, f.uint, f.bytes, f.rest = protowire.Number(b[0]>>3), binary.LittleEndian.Uint64(b[1:]), nil, b[9:]
		return true
	}
	if b := f.rest; len(b) >= 3 && b[0] >= 1<<3 && b[0]&0x87 == byte(protowire.BytesType) && b[1] >= 0x80 && b[2] < 0x80 { // records
		if end := 3 + int(b[1]&0x7f) + int(b[2])<<7; end <= len(b) {
			f.number, f.uint, f.bytes, f.rest = protowire.Number(b[0]>>3), 0, b[3:end:end], b[end:]
			return true
		}
	}
	number, kind, n := protowire.ConsumeTag(f.rest)
	if n < 0 {
		f.err = protowire.ParseError(n)
		return false
	}
	f.rest = f.rest[n:]
	f.number, f.uint, f.bytes = number, 0, nil
	switch kind {
	case protowire.VarintType:
		f.uint, n = protowire.ConsumeVarint(f.rest)
	case protowire.Fixed64Type:
		f.uint, n = protowire.ConsumeFixed64(f.rest)
	case protowire.BytesType:
		f.bytes, n = protowire.ConsumeBytes(f.rest)
		f.bytes = f.bytes[:len(f.bytes):len(f.bytes)]
	default:
		n = protowire.ConsumeFieldValue(number, kind, f.rest)
	}
	if n < 0 {
		f.err = protowire.ParseError(n)
		return false
	}
	f.rest = f.rest[n:]
	return true
}

// text returns the value of a length-delimited field without a copy. The message must never be modified.
func (f *fields) text() string { return unsafe.String(unsafe.SliceData(f.bytes), len(f.bytes)) }

// countAll returns the number of occurrences of each field whose number is below 10.
func countAll(message []byte) (n [10]int) {
	for f := (fields{rest: message}); f.next(); {
		if int(f.number) < len(n) {
			n[f.number]++
		}
	}
	return n
}

func appendVersion(b []byte, field protowire.Number, v node.Version) []byte {
	if v.IsZero() {
		return b
	}
	return appendVersionAlways(b, field, v)
}

// appendVersionAlways is like appendVersion, but also encodes the zero version, because list entries are identified by
// position.
func appendVersionAlways(b []byte, field protowire.Number, v node.Version) []byte {
	if v.Time == 0 || v.Origin == 0 {
		b, at := begin(b, field)
		return end(appendFixed(appendFixed(b, 1, v.Time), 2, v.Origin), at)
	}
	b = binary.LittleEndian.AppendUint64(append(appendTag(b, field, protowire.BytesType), fullVersionBytes, timeTag), v.Time)
	return binary.LittleEndian.AppendUint64(append(b, originTag), v.Origin)
}

// Nearly every version has both of its fields, and therefore a fixed layout.
const (
	timeTag          = 1<<3 | byte(protowire.Fixed64Type)
	originTag        = 2<<3 | byte(protowire.Fixed64Type)
	fullVersionBytes = 18
)

func readVersion(message []byte) (v node.Version, err error) {
	if len(message) == fullVersionBytes && message[0] == timeTag && message[9] == originTag {
		return node.Version{Time: binary.LittleEndian.Uint64(message[1:]), Origin: binary.LittleEndian.Uint64(message[10:])}, nil
	}
	f := fields{rest: message}
	for f.next() {
		switch f.number {
		case 1:
			v.Time = f.uint
		case 2:
			v.Origin = f.uint
		}
	}
	return v, f.err
}
