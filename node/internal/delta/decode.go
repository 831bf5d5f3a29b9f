package delta

import (
	"encoding/binary"
	"hash/crc32"

	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
)

// All errors match kv.ErrInvalid, like that of a server that does not know deltas. The owner then sends the whole record.
var (
	errMalformed = errlike.New(kv.ErrInvalid, "the delta is malformed, or does not fit its base")
	errNoBase    = errlike.New(kv.ErrInvalid, "the replica does not have the version that the delta is based on")
	errChecksum  = errlike.New(kv.ErrInvalid, "the delta yields a value with a wrong checksum")
)

// Decode returns the value that the delta in r.Value stands for, unless it exceeds maxBytes. The function find returns
// the value of a base, or nil if it is missing.
func Decode(r *kv.Record, maxBytes int, find func(key []byte, v kv.Version) []byte) ([]byte, error) {
	in := reader{rest: r.Value}
	header := in.take(headerBytes)
	if in.malformed || int64(binary.BigEndian.Uint32(header)) > int64(maxBytes) {
		return nil, errMalformed
	}
	size, checksum := int(binary.BigEndian.Uint32(header)), binary.BigEndian.Uint32(header[4:])
	values := make([][]byte, 0, MaxBases)
	for range in.number(MaxBases) {
		key, version := in.bytes(), in.take(16)
		if in.malformed {
			return nil, errMalformed
		}
		if len(key) == 0 {
			key = r.Key
		}
		base := find(key, kv.Version{Time: binary.BigEndian.Uint64(version), Origin: binary.BigEndian.Uint64(version[8:])})
		if base == nil {
			return nil, errNoBase
		}
		values = append(values, base)
	}
	source, value := join(values), make([]byte, 0, size)
	for len(in.rest) > 0 {
		literal := in.take(in.number(size - len(value)))
		from := in.number(len(source))
		n := in.number(min(len(source)-from, size-len(value)-len(literal)))
		value = append(append(value, literal...), source[from:from+n]...)
	}
	switch {
	case in.malformed || len(value) != size:
		return nil, errMalformed
	case crc32.Checksum(value, castagnoli) != checksum && !mutant.DeltaUnchecked.On():
		return nil, errChecksum
	}
	return value, nil
}

// Size returns the length of the value that a record's delta claims to stand for, or 0 if the delta has no header.
func Size(r *kv.Record) int64 {
	if len(r.Value) < headerBytes {
		return 0
	}
	return int64(binary.BigEndian.Uint32(r.Value))
}

// reader parses a delta. After an error, it is empty and returns zero values.
type reader struct {
	rest      []byte
	malformed bool
}

func (r *reader) number(most int) int {
	n, size := binary.Uvarint(r.rest)
	if size <= 0 || n > uint64(most) {
		*r = reader{malformed: true}
		return 0
	}
	r.rest = r.rest[size:]
	return int(n)
}

func (r *reader) take(n int) (b []byte) {
	if n > len(r.rest) {
		*r = reader{malformed: true}
		return nil
	}
	b, r.rest = r.rest[:n], r.rest[n:]
	return b
}

func (r *reader) bytes() []byte { return r.take(r.number(len(r.rest))) }
