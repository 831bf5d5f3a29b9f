package codec

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/chordkv/chord/node/kv"
)

// MaxRecords is the most records in a batch.
const MaxRecords = 16 << 10

// The bits of a record's first byte.
const (
	tombstone = 1 << iota
	manifest
	hasRequest
	knownBits = 1<<iota - 1
)

// Append appends the encoding of a batch to b. It omits Record.Place.
func Append(b []byte, records []kv.Record) []byte {
	b = binary.AppendUvarint(b, uint64(len(records)))
	for i := range records {
		r := &records[i]
		var bits byte
		if r.Tombstone {
			bits |= tombstone
		}
		if r.Manifest {
			bits |= manifest
		}
		if r.Request != (kv.RequestID{}) {
			bits |= hasRequest
		}
		b = append(b, bits, byte(r.Form))
		b = binary.AppendUvarint(b, uint64(r.Expires))
		b = binary.AppendUvarint(b, r.Flags)
		b = binary.BigEndian.AppendUint64(b, r.Version.Origin)
		b = binary.BigEndian.AppendUint64(b, r.Version.Time)
		if bits&hasRequest != 0 {
			b = append(b, r.Request[:]...)
		}
		b = appendString(appendString(b, r.History), r.Receipts)
		b = appendString(appendString(b, r.Key), r.Value)
	}
	return b
}

func appendString[S ~string | ~[]byte](b []byte, s S) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

// Decode decodes a batch, which has at least one record. The keys and values point into b.
func Decode(b []byte) ([]kv.Record, error) {
	d := decoder{rest: b}
	n := d.uvarint()
	if n < 1 || n > MaxRecords {
		return nil, fmt.Errorf("a batch must have 1 to %d records, but has %d", MaxRecords, n)
	}
	records := make([]kv.Record, n)
	for i := range records {
		if err := d.record(&records[i]); err != nil {
			return nil, fmt.Errorf("record %d of a batch: %w", i+1, err)
		}
	}
	if len(d.rest) > 0 {
		return nil, errors.New("a batch has data after its last record")
	}
	return records, nil
}

// A decoder returns zero values when its input is too short.
type decoder struct {
	rest  []byte
	short bool
}

func (d *decoder) take(n uint64) []byte {
	if n > uint64(len(d.rest)) {
		d.short = true
		return nil
	}
	taken := d.rest[:n:n]
	d.rest = d.rest[n:]
	return taken
}

func (d *decoder) uvarint() uint64 {
	v, n := binary.Uvarint(d.rest)
	if n <= 0 {
		d.short = true
		return 0
	}
	d.rest = d.rest[n:]
	return v
}

func (d *decoder) record(r *kv.Record) error {
	var head [2]byte
	var version [16]byte
	copy(head[:], d.take(2))
	bits := head[0]
	r.Tombstone, r.Manifest, r.Form = bits&tombstone != 0, bits&manifest != 0, kv.Form(head[1])
	r.Expires = int64(d.uvarint())
	r.Flags = d.uvarint()
	copy(version[:], d.take(16))
	r.Version = kv.Version{Origin: binary.BigEndian.Uint64(version[:]), Time: binary.BigEndian.Uint64(version[8:])}
	if bits&hasRequest != 0 {
		copy(r.Request[:], d.take(16))
	}
	r.History = kv.History(d.take(d.uvarint()))
	r.Receipts = kv.Receipts(d.take(d.uvarint()))
	r.Key = d.take(d.uvarint())
	r.Value = d.take(d.uvarint())
	switch {
	case d.short:
		return errors.New("it is truncated")
	case bits&^knownBits != 0 || r.Form > kv.Stream:
		return errors.New("its type is unknown")
	case len(r.Key) == 0 || r.Version.IsZero():
		return errors.New("it lacks a key or a version")
	case r.Expires < 0 || len(r.Receipts) > kv.MaxReceiptsBytes:
		return errors.New("its expiry time or its receipts are out of range")
	case r.Tombstone && (r.Manifest || len(r.Value) > 0):
		return errors.New("it is a tombstone with a value")
	case r.Tombstone:
		r.Value = nil
	}
	if r.History == "" {
		return nil
	}
	return r.History.Check()
}
