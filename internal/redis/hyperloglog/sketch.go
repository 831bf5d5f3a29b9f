package hyperloglog

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"
)

const (
	indexBits     = 14
	registerCount = 1 << indexBits
	registerBits  = 6
	registerMask  = 1<<registerBits - 1

	magic       = "HYLL"
	encodingAt  = 4
	countAt     = 8
	headerBytes = 16
	denseBytes  = headerBytes + registerCount*registerBits/8

	dense, sparse = 0, 1
	staleBit      = 0x80 // in the last byte of the header
)

var (
	// ErrNotSketch means that a string does not have the header or the size of a HyperLogLog.
	ErrNotSketch = errors.New("the string is not a HyperLogLog")
	// ErrCorrupt means that the runs of a sparse HyperLogLog do not cover exactly its registers.
	ErrCorrupt = errors.New("the HyperLogLog is corrupt")
)

// Sketch is an encoded HyperLogLog. Unless Adopt is called, it never modifies the bytes that it was opened from, so a
// caller can discard a sketch after an error.
type Sketch struct {
	b       []byte
	private bool // b is a copy that may be modified

	previous position // see seek
}

// New returns an empty sketch.
func New() *Sketch {
	b := make([]byte, headerBytes)
	copy(b, magic)
	b[encodingAt] = sparse
	return &Sketch{b: appendRun(b, run{length: registerCount}), private: true}
}

// Open checks the header of an encoded HyperLogLog. Corrupt registers are detected only when they are used.
func Open(b []byte) (*Sketch, error) {
	if len(b) < headerBytes || !bytes.HasPrefix(b, []byte(magic)) {
		return nil, ErrNotSketch
	}
	if b[encodingAt] > sparse || b[encodingAt] == dense && len(b) != denseBytes {
		return nil, ErrNotSketch
	}
	return &Sketch{b: b}, nil
}

// Adopt lets the sketch modify the bytes that it was opened from.
func (s *Sketch) Adopt() { s.private = true }

// Bytes returns the encoding.
func (s *Sketch) Bytes() []byte { return s.b }

// Dense reports whether the sketch has the dense encoding.
func (s *Sketch) Dense() bool { return s.b[encodingAt] == dense }

// edit must precede every change to s.b.
func (s *Sketch) edit() {
	if !s.private {
		s.b, s.private = slices.Clone(s.b), true
	}
}

// CachedCount returns the count in the header, and reports whether it is current.
func (s *Sketch) CachedCount() (int64, bool) {
	return int64(binary.LittleEndian.Uint64(s.b[countAt:])), s.b[headerBytes-1]&staleBit == 0
}

// CacheCount stores a count, which must not be negative, in the header.
func (s *Sketch) CacheCount(n int64) {
	s.edit()
	binary.LittleEndian.PutUint64(s.b[countAt:], uint64(n))
}

// MarkStale invalidates the cached count.
func (s *Sketch) MarkStale() {
	s.edit()
	s.b[headerBytes-1] |= staleBit
}

// Add adds an element, and reports whether a register has changed.
func (s *Sketch) Add(element []byte) (changed bool, err error) {
	if changed, err = s.raise(observe(element)); changed {
		s.MarkStale()
	}
	return changed, err
}

// Merge raises each register to its value in r.
func (s *Sketch) Merge(r *Registers) error {
	for index, value := range r {
		if value == 0 {
			continue
		}
		if _, err := s.raise(index, value); err != nil {
			return err
		}
	}
	s.MarkStale()
	return nil
}

// raise sets a register to value, unless it is already at least that high.
func (s *Sketch) raise(index int, value uint8) (changed bool, err error) {
	if !s.Dense() {
		if changed, err = s.raiseSparse(index, value); err != errNeedsDense {
			return changed, err
		}
		if err := s.MakeDense(); err != nil {
			return false, err
		}
	}
	if denseAt(s.b[headerBytes:], index) >= value {
		return false, nil
	}
	s.edit()
	setDense(s.b[headerBytes:], index, value)
	return true, nil
}

// MakeDense converts the sketch to the dense encoding.
func (s *Sketch) MakeDense() error {
	if s.Dense() {
		return nil
	}
	var r Registers
	if err := r.Include(s); err != nil {
		return err
	}
	b := make([]byte, denseBytes)
	copy(b, s.b[:headerBytes])
	b[encodingAt] = dense
	for index, value := range &r {
		setDense(b[headerBytes:], index, value)
	}
	s.b, s.private = b, true
	return nil
}

// denseAt returns a register of the dense encoding, which may span two bytes.
func denseAt(packed []byte, index int) uint8 {
	at, shift := index*registerBits/8, index*registerBits%8
	value := packed[at] >> shift
	if shift+registerBits > 8 {
		value |= packed[at+1] << (8 - shift)
	}
	return value & registerMask
}

func setDense(packed []byte, index int, value uint8) {
	at, shift := index*registerBits/8, index*registerBits%8
	flipped := denseAt(packed, index) ^ value
	packed[at] ^= flipped << shift
	if shift+registerBits > 8 {
		packed[at+1] ^= flipped >> (8 - shift)
	}
}
