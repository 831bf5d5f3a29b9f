package stream

import (
	"bytes"
	"cmp"
	"math"
	"strconv"
)

// ID identifies an entry: a time in Unix milliseconds and a sequence number.
type ID struct{ Ms, Seq uint64 }

// MaxID is the greatest ID.
var MaxID = ID{math.MaxUint64, math.MaxUint64}

// ParseID parses "ms-seq", or "ms", in which case the sequence number is seq.
func ParseID(text []byte, seq uint64) (id ID, ok bool) {
	const maxText = 127 // as in Redis
	ms, rest, hasSeq := bytes.Cut(text, []byte("-"))
	if id.Ms, ok = parseNumber(ms); ok && hasSeq {
		seq, ok = parseNumber(rest)
	}
	id.Seq = seq
	return id, ok && len(text) <= maxText
}

// parseNumber accepts leading white space, a plus sign and leading zeros, because Redis does.
func parseNumber(text []byte) (uint64, bool) {
	n, err := strconv.ParseUint(string(bytes.TrimPrefix(bytes.TrimLeft(text, " \t\n\v\f\r"), []byte("+"))), 10, 64)
	return n, err == nil
}

// Append appends the ID as "ms-seq".
func (id ID) Append(dst []byte) []byte {
	return strconv.AppendUint(append(strconv.AppendUint(dst, id.Ms, 10), '-'), id.Seq, 10)
}

func (id ID) String() string { return string(id.Append(nil)) }

// IsZero reports whether the ID is 0-0, which no entry has.
func (id ID) IsZero() bool { return id == ID{} }

// Compare returns -1, 0 or 1, like [cmp.Compare].
func (id ID) Compare(other ID) int {
	return cmp.Or(cmp.Compare(id.Ms, other.Ms), cmp.Compare(id.Seq, other.Seq))
}

// Less reports whether id precedes other.
func (id ID) Less(other ID) bool { return id.Compare(other) < 0 }

// Next returns the following ID. It reports false for [MaxID].
func (id ID) Next() (ID, bool) {
	if id.Seq == math.MaxUint64 {
		return ID{id.Ms + 1, 0}, id != MaxID
	}
	return ID{id.Ms, id.Seq + 1}, true
}

// Prev returns the preceding ID. It reports false for 0-0.
func (id ID) Prev() (ID, bool) {
	if id.Seq == 0 {
		return ID{id.Ms - 1, math.MaxUint64}, !id.IsZero()
	}
	return ID{id.Ms, id.Seq - 1}, true
}
