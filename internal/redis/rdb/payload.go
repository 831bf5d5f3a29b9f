package rdb

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc64"
)

// A payload is the result of DUMP: one value, followed by a format version and a checksum.
const versionBytes, checksumBytes = 2, 8

// ErrPayloadChecksum means that a payload was truncated or changed after DUMP had returned it.
var ErrPayloadChecksum = fmt.Errorf("%w: the checksum of a serialized value does not match", ErrCorrupt)

func checksum(b []byte) uint64 { return ^crc64.Update(^uint64(0), jones, b) }

// OpenPayload verifies a payload. It returns the value's type in a Key without a name, and a Reader whose
// [Reader.Value] decodes the value. See [NewReader] for limit.
//
// Any known encoding is accepted with any version, because RedisShake labels every payload as version 6.
func OpenPayload(payload []byte, limit int) (*Reader, Key, error) {
	summed := len(payload) - checksumBytes
	if summed <= versionBytes || checksum(payload[:summed]) != binary.LittleEndian.Uint64(payload[summed:]) {
		return nil, Key{}, ErrPayloadChecksum
	}
	value, version := payload[:summed-versionBytes], int(binary.LittleEndian.Uint16(payload[summed-versionBytes:]))
	in := bufio.NewReaderSize(bytes.NewReader(value), min(len(value), 4096))
	r := &Reader{decoder: decoder{in: in}, limit: limit, version: version}
	// Only release candidates of Redis wrote the encoding firstDivergent, so with an older version it comes from Valkey.
	r.valkey = version >= firstValkey || value[0] == firstDivergent && version < firstWithFieldTTLs
	code := r.byte()
	if code == opKeyMetadata {
		r.skipMetadata(code)
		code = r.byte()
	}
	var k Key
	if r.selectEncoding(code); r.err == nil {
		r.beginValue(&k)
	}
	return r, k, r.err
}

// EncodePayload returns the payload of the value that write encodes. size is an estimate of its length.
func EncodePayload(of Type, size int, write func(*Encoder) error) ([]byte, error) {
	const maxHead = 10 // the encoding and the length, which is known only afterward
	out := bytes.NewBuffer(make([]byte, maxHead, maxHead+size+versionBytes+checksumBytes))
	e := Encoder{Out: out}
	if err := write(&e); err != nil {
		return nil, err
	}
	if e.err != nil {
		return nil, e.err
	}
	head := appendLength([]byte{writtenEncodings[of]}, e.length)
	b := out.Bytes()[maxHead-len(head):]
	copy(b, head)
	b = binary.LittleEndian.AppendUint16(b, writtenVersion)
	return binary.LittleEndian.AppendUint64(b, checksum(b)), nil
}
