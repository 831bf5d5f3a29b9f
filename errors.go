package chord

import (
	"github.com/chordkv/chord/internal/clienterr"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/access"
)

// Errors that callers can test for with [errors.Is].
var (
	// ErrNotFound means that the key does not exist.
	ErrNotFound = clienterr.ErrNotFound
	// ErrConflict means that the write's condition did not hold. Nothing was changed. Read the key again before
	// retrying.
	ErrConflict = node.ErrCondition
	// ErrUnknown means that the write may or may not have taken effect. Any other error from a write guarantees that
	// the write changed nothing.
	ErrUnknown = node.ErrUnknown
	// ErrUnavailable means that the ring could not serve the operation in time: the key has lost its quorum, no server
	// is reachable, a server is overloaded, or the deadline passed. A later attempt may succeed. Before you retry a
	// write, check whether its error also matches [ErrUnknown].
	ErrUnavailable = clienterr.ErrUnavailable
	// ErrWrongType means that the key holds a hash, list, set, sorted set or stream, which only a Redis client can
	// read. When Increment or Append fails for this reason, the error also matches [ErrConflict].
	ErrWrongType = clienterr.ErrWrongType
	// ErrClosed means that the [Client], [Ring] or [Service] has been closed.
	ErrClosed = rpc.ErrClosed
	// ErrLogin means that an encrypted ring rejected the client, because the client sent no token or a token that is
	// invalid, expired or revoked.
	ErrLogin = access.ErrLogin
	// ErrDenied means that the client's token does not permit this operation, or does not grant access to this key.
	ErrDenied = access.ErrDenied
	// ErrStranger means that the client could not verify the server's identity. Either the server belongs to a
	// different cluster than the one that issued the client's token, or the server does not use TLS. The client sent
	// only a TLS handshake, so the server has not seen the token or any data. Check the address and the token.
	ErrStranger = access.ErrStranger
)

// isCollection reports whether a read found a hash, list, set, sorted set or stream.
func isCollection(r *node.Result) bool { return r.Found && r.Form != node.Plain }
