package rdb

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc64"
)

// OpenPayload verifies the result of DUMP, which is one value followed by a format version and a checksum. It returns
// the value's type in a Key without a name, and a Reader whose [Reader.Value] decodes the value. See [NewReader] for
// limit.
func OpenPayload(payload []byte, limit int) (*Reader, Key, error) {
	const versionBytes, checksumBytes = 2, 8
	summed := len(payload) - checksumBytes
	if summed <= versionBytes || ^crc64.Update(^uint64(0), jones, payload[:summed]) != binary.LittleEndian.Uint64(payload[summed:]) {
		return nil, Key{}, fmt.Errorf("%w: the checksum of a serialized value does not match", ErrCorrupt)
	}
	value, version := payload[:summed-versionBytes], int(binary.LittleEndian.Uint16(payload[summed-versionBytes:]))
	r := &Reader{decoder: decoder{in: bufio.NewReader(bytes.NewReader(value))}, limit: limit, version: version, valkey: version >= firstValkey}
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
