package forced

import (
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// BorrowRequest asks a peer what it would serve without a quorum. See setaside.Offline.Lend.
type BorrowRequest struct {
	// Keys asks for records. The other fields apply only if it is empty.
	Keys [][]byte
	Arc  ring.Arc
	// List asks for the entries in Arc, instead of the summaries of Arc.Split(BorrowBits).
	List bool
}

// BorrowBits defines the hash tree over which peers compare their records.
const BorrowBits = 4

// BorrowResponse has the one field that the request asks for. Entries and records have no ring positions.
type BorrowResponse struct {
	Summaries []kv.Summary
	Entries   []kv.Entry // may list a key more than once
	Records   []kv.Record

	// Answered is the number of leading keys that Records covers. A key has no record if the peer has none to lend.
	Answered int
	// Withheld is true if the peer has omitted a record that it may lend later.
	Withheld bool
}

// Lister is the part of a kv.Store that a comparison needs.
type Lister interface {
	Digest(arcs []ring.Arc) ([]kv.Summary, error)
	List(arc ring.Arc, from kv.Cursor, limit int) ([]kv.Entry, error)
}
