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
	Lend(q *BorrowRequest) (BorrowResponse, error)
}

// ErrOffline rejects an offline answer; see RequireQuorum. The caller can retry when the other peers are back.
var ErrOffline = errlike.New(kv.ErrConsistency, "the peer works offline, but this operation needs a quorum")

type quorumKey struct{}

// RequireQuorum returns a context in which the reads and scans of an rpc.Client fail with ErrOffline instead of
// accepting an offline answer.
//
// Internal callers get that by default, where they get their client: the server's own tasks, locks, services, and each
// command of chord that is not listed as served offline. Only a released function that is handed a user's client, and
// that acts on a missing or unchanged key, has to call RequireQuorum itself.
func RequireQuorum(ctx context.Context) context.Context {
	return context.WithValue(ctx, quorumKey{}, true)
}

// QuorumRequired reports whether ctx comes from RequireQuorum.
func QuorumRequired(ctx context.Context) bool { return ctx.Value(quorumKey{}) != nil }
