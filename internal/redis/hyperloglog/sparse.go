package hyperloglog

import (
	"errors"
	"slices"
)

// Limits of the sparse encoding.
const (
	maxSparseBytes = 3000 // with the header; the default of Redis's hll-sparse-max-bytes
	maxSparseValue = 32
	maxValueRun    = 4
	maxShortZeros  = 64

	longZerosBit = 0x40
	valueBit     = 0x80
)

// errNeedsDense means that the sparse encoding cannot hold an update, which has therefore not been applied.
var errNeedsDense = errors.New("the update needs the dense encoding")

// run is a sequence of registers with the same value.
type run struct {
	value  uint8
	length int
}

// decodeRun returns the run at the start of b, and its size in bytes. The size is 0 if b does not hold a whole run.
func decodeRun(b []byte) (r run, size int) {
	switch {
	case len(b) == 0:
		return run{}, 0
	case b[0]&valueBit != 0:
		return run{value: b[0]>>2&0x1f + 1, length: int(b[0]&3) + 1}, 1
	case b[0]&longZerosBit == 0:
		return run{length: int(b[0]) + 1}, 1
	case len(b) == 1:
		return run{}, 0
	}
	return run{length: int(b[0]&^longZerosBit)<<8 + int(b[1]) + 1}, 2
}

// appendRun appends the shortest encoding of a run, which is nothing if the run is empty.
func appendRun(b []byte, r run) []byte {
	switch n := r.length - 1; {
	case r.length == 0:
		return b
	case r.value > 0:
		return append(b, valueBit|(r.value-1)<<2|byte(n))
	case r.length <= maxShortZeros:
		return append(b, byte(n))
	default:
		return append(b, longZerosBit|byte(n>>8), byte(n))
	}
}

// position is the start of a run.
type position struct {
	offset int // in bytes, after the header
	index  int // of its first register
}

// seek returns the run that contains a register, or the end of the runs if none does. It sets s.previous to the run
// before that one, if there is one, and otherwise to the first run. A later seek continues from there if it can, so
// that updating all registers in order takes linear time.
func (s *Sketch) seek(index int) position {
	runs := s.b[headerBytes:]
	if r, _ := decodeRun(runs[s.previous.offset:]); index < s.previous.index+r.length {
		s.previous = position{}
	}
	for at := s.previous; ; {
		r, size := decodeRun(runs[at.offset:])
		if size == 0 || index < at.index+r.length {
			return at
		}
		s.previous, at = at, position{at.offset + size, at.index + r.length}
	}
}

// raiseSparse is raise for the sparse encoding. It splits the run that contains the register into at most three.
func (s *Sketch) raiseSparse(index int, value uint8) (changed bool, err error) {
	if value > maxSparseValue {
		return false, errNeedsDense
	}
	found := s.seek(index)
	at, offset := headerBytes+found.offset, index-found.index
	old, size := decodeRun(s.b[at:])
	if size == 0 {
		return false, ErrCorrupt
	}
	if old.value >= value {
		return false, nil
	}
	split := appendRun(make([]byte, 0, 5), run{old.value, offset})
	split = appendRun(split, run{value, 1})
	split = appendRun(split, run{old.value, old.length - offset - 1})
	if growth := len(split) - size; growth > 0 && len(s.b)+growth > maxSparseBytes {
		return false, errNeedsDense
	}
	s.edit()
	s.b = slices.Replace(s.b, at, at+size, split...)
	s.joinRuns(headerBytes + s.previous.offset)
	return true, nil
}

// joinRuns joins neighboring runs of the same nonzero value, starting at an offset. Redis stops after five steps, even
// if more runs could be joined, so the number is part of the format.
func (s *Sketch) joinRuns(at int) {
	for range 5 {
		first, size := decodeRun(s.b[at:])
		second, _ := decodeRun(s.b[at+size:])
		joined := run{first.value, first.length + second.length}
		if first.value > 0 && first.value == second.value && joined.length <= maxValueRun {
			s.b = slices.Replace(s.b, at, at+2, appendRun(make([]byte, 0, 1), joined)...)
		} else {
			at += size
		}
	}
}
