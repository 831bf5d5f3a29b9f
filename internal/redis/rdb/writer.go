package rdb

import (
	"encoding/binary"
	"fmt"
	"hash/crc64"
	"io"
	"math"
)

// writtenVersion is the version of Redis 7.0. It is the oldest that holds all counters of a stream, and later versions
// of both Redis and Valkey load it.
const writtenVersion = 10

// writtenEncodings are the encodings that a [Writer] uses, by type. Except for streams they are the plain ones, which a
// server converts to its compact ones while it loads them.
var writtenEncodings = [...]byte{String: 0, List: 1, Set: 2, Hash: 4, SortedSet: 5, Stream: 19}

// Writer writes a snapshot. Servers refuse the snapshot until [Writer.Finish] has ended it.
type Writer struct {
	out      summingWriter
	database int
	head     []byte // scratch space
}

// NewWriter starts a snapshot. It makes small writes, so out should be buffered.
func NewWriter(out io.Writer) (*Writer, error) {
	w := &Writer{out: summingWriter{out: out}, database: -1}
	_, err := fmt.Fprintf(&w.out, "REDIS%04d", writtenVersion)
	return w, err
}

// Add writes a key, which must be new in its database. Keys may come in any order. The value is what an [Encoder] has
// written to body, and length is that encoder's [Encoder.Length].
func (w *Writer) Add(k Key, length uint64, body io.WriterTo) error {
	b := w.head[:0]
	if k.Database != w.database {
		b, w.database = appendLength(append(b, opSelect), uint64(k.Database)), k.Database
	}
	if k.Expires != 0 {
		b = binary.LittleEndian.AppendUint64(append(b, opExpiresMs), uint64(k.Expires))
	}
	w.head = appendLength(appendString(append(b, writtenEncodings[k.Type]), k.Name), length)
	if _, err := w.out.Write(w.head); err != nil {
		return err
	}
	_, err := body.WriteTo(&w.out)
	return err
}

// Finish writes the end marker and the checksum.
func (w *Writer) Finish() error {
	if _, err := w.out.Write([]byte{opEnd}); err != nil {
		return err
	}
	_, err := w.out.Write(binary.LittleEndian.AppendUint64(nil, w.out.sum))
	return err
}

// summingWriter computes the checksum of what it writes.
type summingWriter struct {
	out io.Writer
	sum uint64
}

func (w *summingWriter) Write(b []byte) (int, error) {
	w.sum = ^crc64.Update(^w.sum, jones, b)
	return w.out.Write(b)
}

func appendLength(b []byte, n uint64) []byte {
	switch {
	case n < 1<<6:
		return append(b, byte(n))
	case n < 1<<14:
		return binary.BigEndian.AppendUint16(b, 0x4000|uint16(n))
	case n <= math.MaxUint32:
		return binary.BigEndian.AppendUint32(append(b, 0x80), uint32(n))
	}
	return binary.BigEndian.AppendUint64(append(b, 0x81), n)
}

func appendString(b, s []byte) []byte { return append(appendLength(b, uint64(len(s))), s...) }
