package forced

import (
	"context"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// Offline serves the clients of a peer, with or without a quorum. See setaside.Offline for the methods.
type Offline interface {
	Idle() bool
	Do(ctx context.Context, op kv.Op) (kv.Result, error)
	List(ctx context.Context, arc ring.Arc, from kv.Cursor, limit int) (entries []kv.Entry, ok bool, err error)
}

type quorumKey struct{}

// RequireQuorum returns a context in which the reads and scans of an rpc.Client fail instead of accepting an offline
// answer. Whatever deletes data because a key seems to be missing needs it.
func RequireQuorum(ctx context.Context) context.Context {
	return context.WithValue(ctx, quorumKey{}, true)
}

// QuorumRequired reports whether ctx comes from RequireQuorum.
func QuorumRequired(ctx context.Context) bool { return ctx.Value(quorumKey{}) != nil }
