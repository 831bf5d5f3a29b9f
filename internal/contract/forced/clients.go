package forced

import (
	"context"

	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// Offline serves the clients of a peer, with or without a quorum. See setaside.Offline for the methods.
type Offline interface {
	Idle() bool
	Do(ctx context.Context, op kv.Op) (kv.Result, error)
	List(ctx context.Context, arc ring.Arc, from kv.Cursor, limit int) (entries []kv.Entry, ok bool, err error)
}

// ErrOffline rejects an offline answer; see RequireQuorum. The caller can retry when the other peers are back.
var ErrOffline = errlike.New(kv.ErrConsistency, "the peer works offline, but this operation needs a quorum")

type quorumKey struct{}

// RequireQuorum returns a context in which the reads and scans of an rpc.Client fail with ErrOffline instead of
// accepting an offline answer. Whatever deletes data because a key seems to be missing needs it.
func RequireQuorum(ctx context.Context) context.Context {
	return context.WithValue(ctx, quorumKey{}, true)
}

// QuorumRequired reports whether ctx comes from RequireQuorum.
func QuorumRequired(ctx context.Context) bool { return ctx.Value(quorumKey{}) != nil }
