package server

import (
	"context"
	"encoding/binary"

	"golang.org/x/sync/semaphore"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// An operation of a transaction can take a dozen bytes in a request, and a hundred times as much while it runs. The
// size of a client's request therefore does not bound its memory, and its operations are counted before they are decoded.

const (
	// fewParts is the number of operations up to which a transaction counts only by its size.
	fewParts = 64
	// loadPerPart is the bytes of ServerOptions.MaxLoad that allow for one operation. The load is 1/32 of the memory, so
	// the largest transaction needs about all of the memory.
	loadPerPart = 40
)

// maxParts returns how many operations a transaction may have.
func (s *Server) maxParts() int64 { return s.accounts.load.limit / loadPerPart }

// sharedParts returns how many operations concurrent transactions may have together. A larger transaction runs alone.
func (s *Server) sharedParts() int64 { return s.maxParts() / 4 }

// hasManyParts reports whether an operation must pass holdParts.
func hasManyParts(op *node.Op) bool { return op.Kind == node.OpTxn && countParts(op.Value) > fewParts }

// holdParts waits until there is memory for the operations of a transaction. A transaction that is not direct counts
// against Server.parts, and one that runs here against Server.ownedParts, whichever server has received it. With a single
// budget, two servers that forward transactions to each other would each wait for the other.
func (s *Server) holdParts(ctx context.Context, txn *node.Op, direct bool) (release func(), err error) {
	n := int64(countParts(txn.Value))
	if n > s.maxParts() {
		return nil, wire.Invalid(wire.BadField("value", "the transaction has %d operations, but this server has memory for only %d", n, s.maxParts()))
	}
	n = min(n, s.sharedParts())
	var received, owned int64
	if !direct {
		received = n
	}
	if direct || s.owns(ctx, txn.Key) {
		owned = n
	}
	releaseReceived, err := acquireParts(ctx, s.parts, received)
	if err != nil {
		return nil, err
	}
	releaseOwned, err := acquireParts(ctx, s.ownedParts, owned)
	if err != nil {
		releaseReceived()
		return nil, err
	}
	return func() {
		releaseOwned()
		releaseReceived()
	}, nil
}

func acquireParts(ctx context.Context, budget *semaphore.Weighted, n int64) (release func(), err error) {
	if n == 0 { // Acquire would queue behind those that wait
		return func() {}, nil
	}
	if err := budget.Acquire(ctx, n); err != nil {
		return nil, wire.ErrOverloaded // unlike a timeout, it tells the client that nothing was applied
	}
	return func() { budget.Release(n) }, nil
}

// owns reports whether a lookup names this server as the owner of a key.
func (s *Server) owns(ctx context.Context, key []byte) bool {
	p, err := s.process()
	if err != nil || p.Placement() == ring.Unplaced {
		return false
	}
	found, err := p.LookupBy(ctx, node.Iterative, p.Placement().Of(key))
	return err == nil && found.Owner.Self.Addr == s.local.Addr
}

// countParts returns the number of complete operations in the output of node.AppendParts, without allocating.
func countParts(b []byte) (n int) {
	const header, texts, numbers = 3, 2, 5
	for ; len(b) >= header; n++ {
		b = b[header:]
		for field := range texts + numbers {
			value, size := binary.Uvarint(b)
			if size <= 0 || field < texts && value > uint64(len(b)-size) {
				return n
			}
			b = b[size:]
			if field < texts {
				b = b[value:]
			}
		}
	}
	return n
}
