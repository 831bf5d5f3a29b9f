package kv

import (
	"encoding/binary"
	"fmt"
)

// History holds the outcomes of a key's most recent writes, so that retries can be deduplicated. The key's owner
// answers a retried request with the original outcome instead of executing the request again. The history is stored and
// replicated as part of the record, so deduplication also works after the owner has changed.
//
// A key's history is empty until the key's first conditional operation. At that point, the history is initialized with
// the write that preceded the conditional operation. In a peer-to-peer ring, any overwrite starts a history.
//
// The encoding is the same in memory, on disk and on the wire. It starts with one flag byte, whose lowest bit is set if
// older outcomes were discarded. The outcomes follow, oldest first, with big-endian integers:
//
//	request ID (16) | version time (8) | version origin (8) | number (8) | 1 if the key existed before
type History string

// Outcome is the result of one write.
type Outcome struct {
	Request RequestID
	Version Version // the version assigned to the write
	Number  int64   // the new value after an increment, or the new length after an append or prepend
	Existed bool    // true if the key existed before the write
}

// MaxOutcomes is the number of outcomes that a History keeps.
const MaxOutcomes = 16

const (
	historyLost    byte = 1 << 0
	outcomeBytes        = 16 + 8 + 8 + 8 + 1
	outcomeExisted byte = 1
)

// Check returns an error that wraps ErrInvalid if h is malformed.
func (h History) Check() error {
	switch n := len(h); {
	case n == 0:
		return nil
	case n%outcomeBytes != 1 || n > 1+MaxOutcomes*outcomeBytes:
		return fmt.Errorf("%w: the record's write history has an invalid length of %d bytes", ErrInvalid, n)
	case h[0]&^historyLost != 0:
		return fmt.Errorf("%w: the record's write history has unknown flags %02x", ErrInvalid, h[0])
	}
	return nil
}

// Lost reports whether older outcomes have been discarded.
func (h History) Lost() bool { return h != "" && h[0]&historyLost != 0 }

// doubtful returns the history, marked as having discarded older outcomes.
func (h History) doubtful() History {
	if h == "" {
		return History([]byte{historyLost})
	}
	return History([]byte{h[0] | historyLost}) + h[1:]
}

// HistoryOf returns a history that holds one outcome, and is marked as having discarded all earlier ones.
func HistoryOf(o Outcome) History { return History("").doubtful().With(o) }

// Len returns the number of outcomes in the history.
func (h History) Len() int { return len(h) / outcomeBytes }

// At returns the outcome with index i. The oldest outcome has index 0.
func (h History) At(i int) Outcome { return h.outcome(1 + i*outcomeBytes) }

// Find returns the outcome of a request and reports whether the history contains it.
func (h History) Find(r RequestID) (Outcome, bool) {
	if r == (RequestID{}) {
		return Outcome{}, false
	}
	for at := len(h) - outcomeBytes; at > 0; at -= outcomeBytes {
		if RequestID([]byte(h[at:][:16])) == r {
			return h.outcome(at), true
		}
	}
	return Outcome{}, false
}

// outcome returns the outcome that begins at the given byte offset.
func (h History) outcome(at int) Outcome {
	b := []byte(h[at:][:outcomeBytes])
	return Outcome{
		Request: RequestID(b),
		Version: Version{Time: binary.BigEndian.Uint64(b[16:]), Origin: binary.BigEndian.Uint64(b[24:])},
		Number:  int64(binary.BigEndian.Uint64(b[32:])),
		Existed: b[40] == outcomeExisted,
	}
}

// Follows reports whether the history contains every write that was made after version v. Call Follows only for a
// version that is not itself in the history.
//
// The result is true if the history is not empty, has never discarded an outcome, and starts with a version newer than
// v.
//
// If v is newer than the first version in the history, the result is false. The history records every write that took
// effect after its first one, so the write with version v never took effect, and no client has seen it. That version
// must have been assigned by an owner that had already been replaced.
func (h History) Follows(v Version) bool {
	return len(h) > 1 && !h.Lost() && !v.Newer(h.outcome(1).Version)
}

// With returns the history with the given outcome appended. If the history is full, the oldest outcome is discarded.
func (h History) With(o Outcome) History {
	var flags byte
	if h != "" {
		flags, h = h[0], h[1:]
	}
	if len(h) == MaxOutcomes*outcomeBytes {
		flags, h = flags|historyLost, h[outcomeBytes:]
	}
	var last [outcomeBytes]byte
	copy(last[:], o.Request[:])
	binary.BigEndian.PutUint64(last[16:], o.Version.Time)
	binary.BigEndian.PutUint64(last[24:], o.Version.Origin)
	binary.BigEndian.PutUint64(last[32:], uint64(o.Number))
	if o.Existed {
		last[40] = outcomeExisted
	}
	return History([]byte{flags}) + h + History(last[:])
}
