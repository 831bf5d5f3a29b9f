package serve

import (
	"errors"

	"github.com/chordkv/chord/node/kv"
)

// authority marks an operation that the owner issues itself, as part of a transaction or of a turn. Such an operation
// does not wait for the latch that its issuer holds, and fails if the key range's ballot has changed.
type authority struct {
	ballot       kv.Ballot
	receipts     kv.Receipts
	setsReceipts bool // the write stores receipts instead of inheriting those of the key
	// brief cuts the key's History down to this write. It is for pages and journals, which are written often, and whose
	// writers never need an old outcome.
	brief bool
}

// under returns the authority of operations that have nothing but a ballot.
func under(ballot kv.Ballot) func(int) *authority {
	by := &authority{ballot: ballot}
	return func(int) *authority { return by }
}

// serveOwn executes operations concurrently, each under its authority, and waits for their answers.
func (s *Server) serveOwn(ops []kv.Op, by func(i int) *authority) []kv.Answer {
	if len(ops) == 0 {
		return nil
	}
	collected := newBatchAnswers(len(ops))
	_ = s.Runtime.Await(s.Context, func(wake func()) { // if the server stops, end fills in the error
		collected.wake = wake
		s.Runtime.Go(func() { s.serveAll(s.Context, ops, by, collected.putAll) })
	})
	return collected.end(func(i int) error {
		if ops[i].Reads() {
			return kv.ErrNotReady
		}
		return errors.Join(kv.ErrUnknown, kv.ErrNotReady)
	})
}
