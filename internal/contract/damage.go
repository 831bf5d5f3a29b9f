package contract

import (
	"errors"
	"slices"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// Refiller removes key ranges from kv.Store.Lost. Unlike kv.Store.Refilled, it works on any part of a lost range,
// because the parts have different owners, and need not heal together.
type Refiller interface {
	// BeginRefill verifies that the store's digests and listings show exactly the records that are left in a lost key
	// range. It fails while the range has unreadable data. It may read the whole range.
	BeginRefill(arc ring.Arc) (RefillMark, error)
	// EndRefill durably declares that a part of that range has all its records again. It fails if the store has found
	// more corruption there since the mark.
	EndRefill(part ring.Arc, since RefillMark) error
}

// RefillMark counts how often a store has found corruption.
type RefillMark uint64

// DamagedVoteError is the error of node.Process.Grant if some holdings are damaged. A transport or a candidate that
// does not know kv.Holding.Damaged would count the vote in full, so the vote travels as an error until code that
// knows the field unwraps it.
type DamagedVoteError struct{ Vote kv.Granted }

func (*DamagedVoteError) Error() string {
	return "this replica has lost records to corruption, and has not restored them from other replicas yet"
}

// Unwrap returns kv.ErrNotReady.
func (*DamagedVoteError) Unwrap() error { return kv.ErrNotReady }

// AcceptDamage converts the results of Grant for a caller that observes kv.Holding.Damaged.
func AcceptDamage(vote kv.Granted, err error) (kv.Granted, error) {
	var damaged *DamagedVoteError
	if errors.As(err, &damaged) {
		return damaged.Vote, nil
	}
	return vote, err
}

// IsDamaged reports whether any holding of a vote is damaged.
func IsDamaged(vote kv.Granted) bool {
	return slices.ContainsFunc(vote.Holdings, func(h kv.Holding) bool { return h.Damaged })
}
