package rdb

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc64"
	"io"
	"slices"
	"strconv"
)

// ErrCorrupt is wrapped by the error for a file that no server can have written. The error for a file that ends early
// is [io.ErrUnexpectedEOF].
var ErrCorrupt = errors.New("the snapshot is corrupt")

// jones is the table for the Jones polynomial, which Redis uses without the inversions of package crc64.
var jones = crc64.MakeTable(0x95ac9329ac4bc9b5)

// decoder reads the primitive types of a snapshot and computes its checksum. After the first error, every method
// returns a zero value, so only loops have to check err.
type decoder struct {
	in     *bufio.Reader
	window []byte // buffered by in, and not yet part of sum or offset
	used   int    // bytes of window that have been read
	offset int64
	sum    uint64
	err    error
	meter  func(bytes int) error // may be nil
}

func (d *decoder) fail(err error) {
	if d.err == nil {
		d.err = err
	}
}

// charge reports whether the meter admits so many more bytes. After any error it reports false.
func (d *decoder) charge(bytes int) bool {
	if d.meter != nil && d.err == nil {
		d.err = d.meter(bytes)
	}
	return d.err == nil
}

func (d *decoder) corrupt(format string, args ...any) {
	d.fail(fmt.Errorf("%w near byte %d: %s", ErrCorrupt, d.offset+int64(d.used), fmt.Sprintf(format, args...)))
}

// consume adds the bytes that have been read to the checksum, and removes them from the input.
func (d *decoder) consume() {
	d.sum = ^crc64.Update(^d.sum, jones, d.window[:d.used])
	_, _ = d.in.Discard(d.used) // they are buffered
	d.offset += int64(d.used)
	d.window, d.used = nil, 0
}

// some returns between 1 and n bytes, which are valid until the next read. It returns nil after an error.
func (d *decoder) some(n uint64) []byte {
	if d.err != nil {
		return nil
	}
	if d.used == len(d.window) {
		d.consume()
		if _, err := d.in.Peek(1); errors.Is(err, io.EOF) {
			d.err = io.ErrUnexpectedEOF
		} else {
			d.err = err
		}
		d.window, _ = d.in.Peek(d.in.Buffered())
	}
	b := d.window[d.used:]
	b = b[:min(n, uint64(len(b)))]
	d.used += len(b)
	return b
}

// fill reads len(b) bytes into b, and returns b.
func (d *decoder) fill(b []byte) []byte {
	for rest := b; len(rest) > 0 && d.err == nil; {
		rest = rest[copy(rest, d.some(uint64(len(rest)))):]
	}
	return b
}

// bytes reads n bytes into a new slice, which grows only as they arrive.
func (d *decoder) bytes(n uint64) []byte {
	b := []byte{}
	for uint64(len(b)) < n && d.err == nil {
		left := n - uint64(len(b))
		part := d.some(left)
		if len(part) > cap(b)-len(b) {
			more := int(min(left, uint64(len(b)+len(part))))
			if admitted := d.charge(more); !admitted {
				break
			}
			b = slices.Grow(b, more)
		}
		b = append(b, part...)
	}
	return b
}

func (d *decoder) skip(n uint64) {
	for n > 0 && d.err == nil {
		n -= uint64(len(d.some(n)))
	}
}

func (d *decoder) byte() byte { return d.fill(make([]byte, 1))[0] }

// integer reads a signed little-endian integer of 1 to 8 bytes.
func (d *decoder) integer(size int) int64 { return signed(d.fill(make([]byte, 8)[:size])) }

// signed decodes a signed little-endian integer of at most 8 bytes.
func signed(b []byte) int64 {
	var n uint64
	for _, digit := range b {
		n = n>>8 | uint64(digit)<<56
	}
	return int64(n) >> (64 - 8*len(b))
}

func decimal(n int64) []byte { return strconv.AppendInt(nil, n, 10) }

// lengthOrEncoding reads a variable-length number. If encoded is set, n names the encoding of a string instead.
func (d *decoder) lengthOrEncoding() (n uint64, encoded bool) {
	switch first := d.byte(); {
	case first < 0x40:
		return uint64(first), false
	case first < 0x80:
		return uint64(first&0x3f)<<8 | uint64(d.byte()), false
	case first == 0x80:
		return uint64(binary.BigEndian.Uint32(d.fill(make([]byte, 4)))), false
	case first == 0x81:
		return binary.BigEndian.Uint64(d.fill(make([]byte, 8))), false
	case first >= 0xc0:
		return uint64(first & 0x3f), true
	}
	d.corrupt("invalid length")
	return 0, false
}

func (d *decoder) length() uint64 {
	n, encoded := d.lengthOrEncoding()
	if encoded {
		d.corrupt("invalid length")
	}
	return n
}

// repeat reads a count, and calls read that many times or until there is an error.
func (d *decoder) repeat(read func()) {
	for n := d.length(); n > 0 && d.err == nil; n-- {
		read()
	}
}

// encodingLZF marks a compressed string. Lower numbers mark integers of 1, 2 and 4 bytes.
const encodingLZF = 3

// string reads a string in any encoding. If the string is longer than limit, it is skipped and the result is nil.
func (d *decoder) string(limit int) []byte {
	n, encoded := d.lengthOrEncoding()
	switch {
	case !encoded && n > uint64(limit):
		d.skip(n)
		return nil
	case !encoded:
		return d.bytes(n)
	case n < encodingLZF:
		return decimal(d.integer(1 << n))
	case n > encodingLZF:
		d.corrupt("unknown string encoding %d", n)
		return nil
	}
	packed, size := d.length(), d.length()
	if size > uint64(limit) {
		d.skip(packed)
		return nil
	}
	if packed > 2*size { // even literals of one byte each take only twice their size
		d.corrupt("invalid length of a compressed string")
	}
	in := d.bytes(packed)
	if admitted := d.charge(int(size)); !admitted {
		return nil
	}
	b, ok := decompress(in, int(size))
	if !ok {
		d.corrupt("invalid compressed string")
	}
	return b
}

func (d *decoder) skipString() { d.string(0) }
