package door

import (
	"context"
	"errors"

	"github.com/chordkv/chord/internal/load"
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/internal/redis/program"
	"github.com/chordkv/chord/internal/redis/quota"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/access"
)

// Failure classifies why a command failed. Each protocol maps a Failure to an error reply.
//
// Client libraries retry automatically when they receive certain error replies. Do not map a Failure to one of those
// replies, because the library would resend its whole pipeline, including the commands that succeeded.
type Failure uint8

// The failure classes. Every class except Unknown guarantees that nothing was applied.
const (
	Unknown     Failure = iota + 1 // a write may or may not take effect
	Unavailable                    // the ring is changing, or no server responded in time
	Busy                           // concurrent writes kept conflicting with the command
	Minority                       // the key's owner believes that most servers are down
	TooFew                         // too few replicas responded
	Full                           // no space left in the store
	Invalid                        // the request exceeds a limit, which the error names
	WrongForm                      // the value is a collection, but the command needs a plain value
	Chunked                        // the value is so large that it is split into blocks, which the command cannot handle
	NotNumber                      // the command needs an integer, but the value is not one
	Overflow                       // the result does not fit in 64 bits
	Refused                        // a condition of the command failed, for a reason not listed above
	Denied                         // the client lacks permission; the error lists the client's permissions
	TooMuch                        // the values that the command reads exceed the reply size limit or the available memory
	Broken                         // a replica's store failed
	Closed                         // the key has lost quorum; the error names the missing servers
)

// String returns the failure's label in metrics.
func (f Failure) String() string {
	return [...]string{
		"ok", "unknown", "unavailable", "busy", "minority", "too few", "full", "invalid", "wrong form", "chunked", "not a number", "overflow",
		"refused", "denied", "too much", "broken", "closed",
	}[f]
}

// failures are matched in order, so an unknown outcome takes precedence over its cause.
var failures = []struct {
	err error
	is  Failure
}{
	{node.ErrUnknown, Unknown},
	{node.ErrInvalid, Invalid},
	{ErrBusy, Busy},
	{access.ErrDenied, Denied},
	{access.ErrLogin, Denied},
	{ErrTooMuch, TooMuch},
	{program.ErrReplyTooLarge, TooMuch},
	{collection.ErrTooMuch, TooMuch},
	{quota.ErrTooLarge, TooMuch},
	{quota.ErrExhausted, TooMuch},
	{node.ErrKeysClosed, Closed},
	{node.ErrMinority, Minority},
	{node.ErrStoreFull, Full},
	{node.ErrSuperseded, Unavailable},
	{node.ErrNoRoute, Unavailable},
	{node.ErrNotReady, Unavailable},
	{node.ErrClockSkew, Unavailable},
	{node.ErrQueued, Unavailable},
	{node.ErrConsistency, TooFew},
	{node.ErrCorrupt, Broken},
	{node.ErrStore, Broken},
	{node.ErrNotOwner, Unavailable},
	{node.ErrNotFilled, Unavailable},
	{node.ErrAnother, Unavailable},
	{node.ErrNoNode, Unavailable},
	{node.ErrNotSent, Unavailable},
	{node.ErrWrongCluster, Unavailable},
	{node.ErrEncryption, Unavailable},
	{load.ErrOverloaded, Unavailable},
	{access.ErrCrowded, Unavailable},
	{node.ErrUnreachable, Unavailable},
	{rpc.ErrClosed, Unavailable},
	{context.DeadlineExceeded, Unavailable},
	{context.Canceled, Unavailable},
}

// WhyClosed returns the error message for a key that has lost quorum (a [Closed] failure). The message says which
// servers are missing, and when the key is expected to be available again.
func WhyClosed(err error) string {
	var closed *node.ClosedError
	if !errors.As(err, &closed) {
		return node.ErrKeysClosed.Error()
	}
	return closed.Error()
}

// FailureOf classifies an operation's error. It returns 0 if err is nil or does not come from the ring.
func FailureOf(err error) Failure {
	if err == nil {
		return 0
	}
	var c *node.ConditionError
	if errors.As(err, &c) && !errors.Is(err, node.ErrUnknown) {
		switch c.Conflict {
		case node.WrongForm:
			return WrongForm
		case node.Chunked:
			return Chunked
		case node.NotNumber:
			return NotNumber
		case node.Overflow:
			return Overflow
		}
		return Refused
	}
	for _, f := range failures {
		if errors.Is(err, f.err) {
			return f.is
		}
	}
	return 0
}
