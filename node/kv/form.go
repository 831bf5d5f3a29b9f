package kv

import (
	"bytes"
	"encoding/binary"
	"fmt"
)

// Form is the data type of a value. Increment, append and prepend work only on plain values.
type Form uint8

// The data types. Clients define how each type is encoded. Servers look only at the header of a paged collection; see
// Paged.
const (
	Plain     Form = iota // a byte string
	Hash                  // a map from fields to values
	List                  // a sequence of elements
	Set                   // a set of elements
	SortedSet             // a set of elements with scores
	Stream                // a log of entries with consumer groups
)

func (f Form) String() string {
	return [...]string{"plain", "hash", "list", "set", "sorted set", "stream", "invalid"}[min(f, Stream+1)]
}

// ParseForm parses the output of Form.String.
func ParseForm(s string) (Form, error) {
	for f := Plain; f <= Stream; f++ {
		if f.String() == s {
			return f, nil
		}
	}
	return 0, fmt.Errorf(`the data type must be "plain", "hash", "list", "set", "sorted set" or "stream", but is %q`, s)
}

// These constants describe the header of a paged collection. A paged collection is a large collection whose elements
// are stored under other keys, called pages. A client that overwrites a paged collection receives the old value in
// Result.Replaced, and must delete the pages.
const (
	// Paged is a marker byte for large collections. A large collection stores its elements under other keys, called
	// pages. The value of the collection's own key then starts with this byte.
	Paged = 2
	// PagedID is the length in bytes of a large collection's page ID, which identifies the keys that hold the
	// collection's elements. In the collection's value, the page ID follows the marker byte Paged.
	PagedID = 8
)

// Pages returns the page ID of a large collection. A large collection stores its elements under other keys, called
// pages, and the page ID identifies those keys. If the record does not hold such a collection, ok is false.
func (r *Record) Pages() (name uint64, ok bool) {
	if !paged(r.Form, r.Value) {
		return 0, false
	}
	return binary.BigEndian.Uint64(r.Value[1:]), true
}

func paged(form Form, value []byte) bool {
	return form != Plain && len(value) > PagedID && value[0] == Paged
}

// Frees reports whether overwriting r with the given record leaves unused data that must be deleted. This can happen if
// r refers to data under other keys: the blocks of a large value, or the pages that hold the elements of a large
// collection. Frees returns false if the new record still refers to the same blocks or pages. For example, an imported
// record can refer to the same blocks as the record that it overwrites.
func (r *Record) Frees(next *Record) bool {
	if r.Manifest {
		return !next.Manifest || !bytes.Equal(r.Value, next.Value)
	}
	pages, ok := r.Pages()
	still, ok2 := next.Pages()
	return ok && !(ok2 && pages == still)
}
