package program

import "encoding/binary"

// This file has the building blocks of the encodings of programs and results.

func flag(set bool, bit byte) byte {
	if set {
		return bit
	}
	return 0
}

func appendBytes[S string | []byte](b []byte, s S) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

func appendList(b []byte, list [][]byte) []byte {
	b = binary.AppendUvarint(b, uint64(len(list)))
	for _, s := range list {
		b = appendBytes(b, s)
	}
	return b
}

// decoder reads fields from a buffer. Once a field is out of bounds, all further fields are zero.
type decoder struct {
	rest   []byte
	failed bool
}

func (d *decoder) fail() { d.rest, d.failed = nil, true }

// end returns an error unless the buffer held exactly the fields that were read.
func (d *decoder) end() error {
	if d.failed || len(d.rest) > 0 {
		return ErrMalformed
	}
	return nil
}

// take returns the next n bytes. Their capacity is n, so that appending to them cannot overwrite the buffer.
func (d *decoder) take(n uint64) []byte {
	if n > uint64(len(d.rest)) {
		d.fail()
		return nil
	}
	b := d.rest[:n:n]
	d.rest = d.rest[n:]
	return b
}

func (d *decoder) byte() byte {
	if b := d.take(1); b != nil {
		return b[0]
	}
	return 0
}

func (d *decoder) number() uint64 {
	n, size := binary.Uvarint(d.rest)
	if size <= 0 {
		d.fail()
		return 0
	}
	d.rest = d.rest[size:]
	return n
}

// count reads the length of a list whose items each take at least one byte.
func (d *decoder) count() int {
	n := d.number()
	if n > uint64(len(d.rest)) {
		d.fail()
		return 0
	}
	return int(n)
}

func (d *decoder) bytes() []byte { return d.take(d.number()) }

// text reads a string. It allocates nothing if that equals likely.
func (d *decoder) text(likely string) string {
	if b := d.bytes(); string(b) != likely {
		return string(b)
	}
	return likely
}

// list reads a list into the spare capacity of storage, which it replaces if that is too small.
func (d *decoder) list(storage *[][]byte) [][]byte {
	n := d.count()
	if n == 0 {
		return nil
	}
	s := *storage
	if cap(s)-len(s) < n {
		s = make([][]byte, 0, max(n, min(2*cap(s), maxReusedItems)))
	}
	list := s[len(s) : len(s)+n : len(s)+n]
	*storage = s[:len(s)+n]
	for i := range list {
		list[i] = d.bytes()
	}
	return list
}
