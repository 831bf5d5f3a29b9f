package chord

import (
	"errors"
	"regexp"
	"strings"

	"github.com/chordkv/chord/internal/clienterr"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/access"
)

// Errors that callers can test for with [errors.Is].
var (
	// ErrNotFound means that the key does not exist.
	ErrNotFound = errors.New("not found")
	// ErrConflict means that the write's condition did not hold. Nothing was changed. Read the key again before
	// retrying.
	ErrConflict = node.ErrCondition
	// ErrUnknown means that the write may or may not have taken effect. Any other error from a write guarantees that
	// the write changed nothing.
	ErrUnknown = node.ErrUnknown
	// ErrUnavailable means that the ring could not serve the operation in time: the key has lost its quorum, no server
	// is reachable, a server is overloaded, or the deadline passed. A later attempt may succeed. Before you retry a
	// write, check whether its error also matches [ErrUnknown].
	ErrUnavailable = errors.New("unavailable")
	// ErrWrongType means that the key holds a hash, list, set, sorted set or stream, which only a Redis client can
	// read. When Increment or Append fails for this reason, the error also matches [ErrConflict].
	ErrWrongType = errors.New("the key holds a collection; read it with a Redis client")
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

// classify makes an error of the ring match ErrUnavailable or ErrWrongType where that applies. The error keeps its
// causes, and its text except for internal keys.
func classify(err error) error {
	err = hideInternalKeys(err)
	if err == nil {
		return nil
	}
	if clienterr.Unavailable(err) {
		return &classifiedError{err, ErrUnavailable}
	}
	var c *node.ConditionError
	if errors.As(err, &c) && c.Conflict == node.WrongForm {
		return &classifiedError{err, ErrWrongType}
	}
	return err
}

// classifiedError is an error that also matches a sentinel of this package.
type classifiedError struct {
	error
	class error
}

func (e *classifiedError) Unwrap() error        { return e.error }
func (e *classifiedError) Is(target error) bool { return target == e.class }

// internalKey matches a quoted internal key, which may be truncated. The groups are the kind of key and the rest.
var internalKey = regexp.MustCompile(`"\\x00chord\.([a-z]+)\\x00((?:[^"\\]|\\.)*)"(?:\.\.\.)?`)

// hideInternalKeys replaces the internal keys in the text of an error by what they stand for. It works on the text,
// because a part of the text comes from servers.
func hideInternalKeys(err error) error {
	if _, ok := errors.AsType[*rpc.OpError](err); !ok {
		return err
	}
	text := err.Error()
	if !strings.Contains(text, `\x00chord.`) {
		return err
	}
	return &rewordedError{err, internalKey.ReplaceAllStringFunc(text, func(key string) string {
		switch parts := internalKey.FindStringSubmatch(key); parts[1] {
		case "journal":
			return `"` + parts[2] + `"` // the transaction's hash tag
		case "block", "upload", "page":
			return "a part of the value"
		}
		return "a reserved key"
	})}
}

// rewordedError is an error with a text for the users of this package.
type rewordedError struct {
	error
	text string
}

func (e *rewordedError) Error() string { return e.text }
func (e *rewordedError) Unwrap() error { return e.error }

// isCollection reports whether a read found a hash, list, set, sorted set or stream.
func isCollection(r *node.Result) bool { return r.Found && r.Form != node.Plain }
