package server

import (
	"context"
	"encoding/binary"

	"github.com/chordkv/chord/node"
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

// maxParts returns how many operations a client's transaction may have.
func (s *Server) maxParts() int64 { return s.accounts.load.limit / loadPerPart }

// sharedParts returns how many operations concurrent transactions may have together. A larger transaction runs alone.
func (s *Server) sharedParts() int64 { return s.maxParts() / 4 }

// hasManyParts reports whether a client's operation must pass holdParts.
func hasManyParts(op *node.Op) bool { return op.Kind == node.OpTxn && countParts(op.Value) > fewParts }

// holdParts waits until there is memory for the operations of a transaction.
func (s *Server) holdParts(ctx context.Context, txn *node.Op) (release func(), err error) {
	n := int64(countParts(txn.Value))
	if n > s.maxParts() {
		return nil, wire.Invalid(wire.BadField("value", "the transaction has %d operations, but this server has memory for only %d", n, s.maxParts()))
	}
	n = min(n, s.sharedParts())
	if err := s.parts.Acquire(ctx, n); err != nil {
		return nil, wire.ErrOverloaded // unlike a timeout, it tells the client that nothing was applied
	}
	return func() { s.parts.Release(n) }, nil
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
