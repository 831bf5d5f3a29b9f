package serve

import (
	"errors"

	"github.com/chordkv/chord/node/kv"
)

// authority marks an operation that the owner issues itself, as part of a transaction or of a turn. The operation does
// not wait for the tag latch, because its issuer already holds that latch. The operation fails if the ballot of the key
// range has changed, because another owner may then have changed the keys that the issuer has read.
type authority struct {
	ballot       kv.Ballot
	receipts     kv.Receipts
	setsReceipts bool // the write stores the receipts above, instead of inheriting the key's
	// brief reduces the key's History to this one write. It is set for pages and journals, which are written often, and
	// whose writers never need an old outcome.
	brief bool
}

// under returns a function that gives every operation the same authority, which consists only of a ballot.
func under(ballot kv.Ballot) func(int) *authority {
	by := &authority{ballot: ballot}
	return func(int) *authority { return by }
}

// serveOwn executes the owner's own operations concurrently, and waits for their results. by returns the authority of
// each operation.
func (s *Server) serveOwn(ops []kv.Op, by func(i int) *authority) []kv.Answer {
	if len(ops) == 0 {
		return nil
	}
	collected := newBatchAnswers(len(ops))
	// Await fails only if the server stops. The operations without a result then get an error from collected.end.
	_ = s.Runtime.Await(s.Context, func(wake func()) {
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
