package rdb

import (
	"encoding/binary"
	"io"
	"math"
)

// Encoder encodes one value for [Writer.Add], part by part. In a snapshot, the number of parts precedes them, so the
// caller must keep the output until the value is complete. Call only the methods for the value's type.
type Encoder struct {
	Out       io.Writer
	Listpacks Listpacks

	length uint64
	b      []byte // scratch space
	stream streamEncoder
	err    error
}

// Length returns the number of bytes in a string, of elements in a collection, or of nodes in a stream.
func (e *Encoder) Length() uint64 { return e.length }

// Err returns the first error from Out, or [ErrNotPortable]. After an error, the output must not be used.
func (e *Encoder) Err() error { return e.err }

// emit writes b, which holds n parts, and keeps its capacity for the next call.
func (e *Encoder) emit(b []byte, n uint64) {
	if e.b, e.length = b[:0], e.length+n; e.err == nil {
		_, e.err = e.Out.Write(b)
	}
}

// Write appends bytes to a string.
func (e *Encoder) Write(b []byte) (int, error) {
	n := 0
	if e.err == nil {
		n, e.err = e.Out.Write(b)
	}
	e.length += uint64(n)
	return n, e.err
}

// Item appends an element to a list, or adds a new member to a set.
func (e *Encoder) Item(item []byte) { e.emit(appendString(e.b, item), 1) }

// Field adds a new field to a hash.
func (e *Encoder) Field(name, value []byte) { e.emit(appendString(appendString(e.b, name), value), 1) }

// Member adds a new member to a sorted set.
func (e *Encoder) Member(name []byte, score float64) {
	e.emit(binary.LittleEndian.AppendUint64(appendString(e.b, name), math.Float64bits(score)), 1)
}
