package door

import (
	"context"
	"slices"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc"
)

// Local is a server in the same program, which executes operations without a connection.
type Local interface {
	// Do makes one attempt at an operation, and returns no later than ctx ends.
	Do(ctx context.Context, op node.Op) (node.Result, error)
	// DoEach has the contract of [Batcher.Each].
	DoEach(ctx context.Context, ops []node.Op, answer func(i int, r node.Result, err error))
}

// LargeValue is the size in bytes from which a value bypasses the batcher and goes to [Local.Do]. Such a value gains
// nothing from sharing a message, and the server has to account for its memory until the write has finished.
const LargeValue = 16 << 10

// NewLocalKeys returns Keys that batch the operations of all connections and hand them to a server in the same program.
// Scans and watches go through r.
func NewLocalKeys(r Ring, server Local) *Keys {
	return NewKeys(&localRing{Ring: r, server: server, batcher: Batcher{Each: server.DoEach}})
}

// localRing is the Ring of NewLocalKeys.
type localRing struct {
	Ring
	server  Local
	batcher Batcher
}

var _ BatchRing = (*localRing)(nil)

func isLarge(op node.Op) bool { return len(op.Value) >= LargeValue }

func (l *localRing) Do(ctx context.Context, op node.Op) (node.Result, error) {
	if isLarge(op) {
		return l.server.Do(ctx, op)
	}
	return l.batcher.Do(ctx, op)
}

func (l *localRing) DoAll(ctx context.Context, ops []node.Op) []node.Answer {
	return rpc.DoAll(ctx, l.Do, ops)
}

func (l *localRing) DoBatch(ctx context.Context, ops []node.Op) []node.Answer {
	if slices.ContainsFunc(ops, isLarge) {
		return rpc.DoAll(ctx, l.server.Do, ops)
	}
	return l.batcher.DoBatch(ctx, ops)
}
