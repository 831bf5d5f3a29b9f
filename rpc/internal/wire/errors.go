package wire

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"google.golang.org/grpc/codes"

	"github.com/chordkv/chord/internal/contract/restoring"
	"github.com/chordkv/chord/internal/load"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc/access"
)

var (
	// ErrNotSent marks a failed RPC that definitely did not reach the peer. It is safe to retry on any server.
	ErrNotSent = node.ErrNotSent
	// ErrWrongCluster means that the server belongs to a different cluster. Nothing was applied. The address is
	// misconfigured, so retrying does not help.
	ErrWrongCluster = node.ErrWrongCluster
	// ErrWrongProcess means that an admin RPC reached a server other than the one named with ForProcess. Nothing was done.
	// Check which server has the address before trying again.
	ErrWrongProcess = errors.New("wrong server")
	// ErrRestored ends a prefix watch when the ring has been restored from a backup. Keys that were reported may be gone
	// or have older values, so discard them and start a new watch.
	ErrRestored = errors.New("the ring was restored from a backup")
	// ErrNoWayBack means that the callee has refused a call because it cannot call the calling server back. Only package
	// peers sees this error.
	ErrNoWayBack = errors.New("the server refuses calls, because it cannot call this server back")
	// ErrClosed means that the Peers or Client was closed before or during the call.
	ErrClosed = errors.New("the client has been closed")
)

// errorDomain is the ErrorInfo domain of every error that a Chord handler returns. A status without it comes from the
// transport or a proxy.
const errorDomain = "chord"

// reasonInternal is the reason for errors that are not in errorTable, which are mostly bugs.
const reasonInternal = "INTERNAL"

// errorTable maps sentinel errors to gRPC statuses and back. The first entry that an error wraps determines its code
// and primary reason, and whether it may have been applied. The order therefore matters: entries that describe the
// outcome come before those that describe the cause. If a cause came first, an unknown outcome could be reported as not
// applied.
var errorTable = []struct {
	err        error
	code       codes.Code
	reason     string
	notApplied bool // neither the server that returns this error, nor any server that it called, has applied anything
	dead       bool // the callee counts as failed; never sent as a secondary reason, where it would describe another server
}{
	{node.ErrUnknown, codes.Unknown, "OUTCOME_UNKNOWN", false, false},
	{node.ErrForgotten, codes.Unknown, "FORGOTTEN", false, false},
	{node.ErrKeysClosed, codes.Unavailable, "CLOSED", true, false}, // also sent as CONSISTENCY, for callers that do not know CLOSED
	{node.ErrNotOwner, codes.FailedPrecondition, "NOT_OWNER", true, false},
	{node.ErrSuperseded, codes.Unavailable, "SUPERSEDED", true, false},
	{node.ErrNotFilled, codes.Unavailable, "NOT_FILLED", true, false},
	{node.ErrAnother, codes.Unavailable, "ANOTHER_MEMBER", true, false},
	{node.ErrCondition, codes.Aborted, "CONDITION", true, false},
	{node.ErrApart, codes.FailedPrecondition, "APART", true, false},
	{node.ErrInvalid, codes.InvalidArgument, "INVALID", true, false},
	{ErrWrongCluster, codes.FailedPrecondition, "WRONG_CLUSTER", true, false},
	{ErrWrongProcess, codes.FailedPrecondition, "WRONG_PROCESS", true, false},
	{ErrNoWayBack, codes.Unavailable, "NO_WAY_BACK", false, false}, // it can end a stream with calls in flight
	{access.ErrLogin, codes.Unauthenticated, "LOGIN", true, false},
	{access.ErrDenied, codes.PermissionDenied, "PERMISSION", true, false},
	{access.ErrCrowded, codes.ResourceExhausted, "CROWDED", true, false},
	{load.ErrOverloaded, codes.ResourceExhausted, "OVERLOADED", true, false}, // also sent as CROWDED
	{node.ErrConsistency, codes.Unavailable, "CONSISTENCY", false, false},
	{node.ErrQueued, codes.Unavailable, "QUEUED", false, false},            // never the primary reason
	{node.ErrOverdue, codes.Unavailable, "OVERDUE", true, false},           // also sent as NO_ROUTE
	{restoring.ErrIncomplete, codes.Unavailable, "RESTORING", true, false}, // also sent as NO_ROUTE
	{node.ErrNoRoute, codes.Unavailable, "NO_ROUTE", true, false},
	{node.ErrMinority, codes.Unavailable, "MINORITY", true, false},
	{node.ErrTooManyWatches, codes.ResourceExhausted, "TOO_MANY_WATCHES", true, false},
	{node.ErrClockSkew, codes.FailedPrecondition, "CLOCK_SKEW", false, false},
	{node.ErrStoreFull, codes.ResourceExhausted, "STORE_FULL", false, false},
	{node.ErrCorrupt, codes.DataLoss, "CORRUPT", false, false},
	{node.ErrStore, codes.Internal, "STORE", false, false},
	{node.ErrNoNode, codes.NotFound, "NO_NODE", true, true},
	{node.ErrNotReady, codes.Unavailable, "NOT_READY", true, true},
	{node.ErrUnreachable, codes.Unavailable, "UNREACHABLE", false, true},
	{context.DeadlineExceeded, codes.DeadlineExceeded, "DEADLINE", false, false},
	{context.Canceled, codes.Canceled, "CANCELED", false, false},
}

// MaybeApplied reports whether a call that returned err may still have taken effect. If not, the call is safe to retry
// on any server. If so, a write is safe to retry only with the same request ID.
func MaybeApplied(err error) bool {
	if errors.Is(err, ErrNotSent) {
		return false
	}
	for _, e := range errorTable {
		if errors.Is(err, e.err) {
			return !e.notApplied
		}
	}
	return true
}

// RemoteError is an error returned by another server. It wraps the same sentinel errors as the original.
type RemoteError struct {
	Addr    string // address of the server
	Message string // text of the original error
	causes  []error
}

func (e *RemoteError) Error() string {
	if strings.HasPrefix(e.Message, e.Addr+" ") {
		return e.Message // the message already names the server
	}
	return e.Addr + ": " + e.Message
}

// Unwrap returns the sentinel errors that the original error matched. If the original was a NotOwnerError,
// ConditionError or ClosedError, Unwrap returns that typed error instead of the corresponding sentinel.
func (e *RemoteError) Unwrap() []error { return e.causes }

// Classify returns the code and reason of the first entry of errorTable that err wraps, and the reasons of the other
// entries that it wraps.
func Classify(err error) (code codes.Code, reason string, also []string) {
	for _, e := range errorTable {
		switch {
		case !errors.Is(err, e.err):
		case reason == "":
			code, reason = e.code, e.reason
		case !e.dead:
			also = append(also, e.reason)
		}
	}
	if reason == "" {
		return codes.Internal, reasonInternal, nil
	}
	return code, reason, also
}

// causesOf is the inverse of Classify. It returns the error for each known reason, with the given details attached.
func causesOf(reasons []string, hint ring.Ref, condition *node.ConditionError, closed error, newer node.Ballot) []error {
	var causes []error
	for _, reason := range reasons {
		for _, e := range errorTable {
			switch {
			case e.reason != reason:
			case e.err == node.ErrNotOwner:
				causes = append(causes, &node.NotOwnerError{Hint: hint})
			case e.err == node.ErrCondition:
				causes = append(causes, condition)
			case e.err == node.ErrKeysClosed:
				causes = append(causes, closed)
			case e.err == node.ErrSuperseded:
				causes = append(causes, &node.SupersededError{Epoch: min(newer.Epoch, maxEpoch), Owner: newer.Owner})
			default:
				causes = append(causes, e.err)
			}
		}
	}
	return causes
}

func hintOf(err error) ring.Ref {
	var notOwner *node.NotOwnerError
	if errors.As(err, &notOwner) {
		return notOwner.Hint
	}
	return ring.Ref{}
}

// newerBallot returns the ballot of the SupersededError in err, or zero if there is none.
func newerBallot(err error) node.Ballot {
	var superseded *node.SupersededError
	if errors.As(err, &superseded) {
		return node.Ballot{Epoch: superseded.Epoch, Owner: superseded.Owner}
	}
	return node.Ballot{}
}

// conditionOf returns the ConditionError in err, or nil.
func conditionOf(err error) (e *node.ConditionError) {
	errors.As(err, &e)
	return e
}

// closedOf returns the ClosedError in err if err reports unavailable keys, and nil otherwise.
func closedOf(err error) (e *node.ClosedError) {
	if errors.Is(err, node.ErrKeysClosed) {
		errors.As(err, &e)
	}
	return e
}

const maxErrorText = 4 << 10 // bytes; HTTP/2 trailers are limited

// Clip shortens a human-readable text so that it fits in a response, and replaces invalid UTF-8. It keeps both ends,
// because the cause of an error follows its key, which may be longer than the limit.
func Clip(text string) string {
	if len(text) > maxErrorText {
		text = strings.ToValidUTF8(text[:maxErrorText/2]+"..."+text[len(text)-maxErrorText/2:], "")
	}
	return strings.ToValidUTF8(text, "\uFFFD") // protobuf strings and HTTP/2 trailers require UTF-8, but keys may be binary
}

// Late returns the error for a call whose context ended before the response arrived. If the deadline has passed, the
// peer counts as unreachable. If the caller has canceled the call, the error says nothing about the peer.
func Late(ctx context.Context, addr string, sent bool) error {
	if cause := ctx.Err(); cause == context.Canceled { // contexts return the sentinels themselves
		if !sent {
			return fmt.Errorf("%s: %w: %w", addr, ErrNotSent, cause)
		}
		return fmt.Errorf("%s: %w", addr, cause)
	}
	if !sent {
		return fmt.Errorf("%s: %w: %w in time: %w", addr, node.ErrUnreachable, ErrNotSent, context.DeadlineExceeded)
	}
	return fmt.Errorf("%s: %w: no response in time: %w", addr, node.ErrUnreachable, context.DeadlineExceeded)
}

// Unreachable returns the error for a call that could not connect, or got no response. sent reports whether the request
// may have left this process.
func Unreachable(addr, text string, sent bool) error {
	if !sent {
		return fmt.Errorf("%s: %w: %w: %s", addr, node.ErrUnreachable, ErrNotSent, text)
	}
	return fmt.Errorf("%s: %w: %s", addr, node.ErrUnreachable, text)
}

// Interrupted returns the error for a call that ended because this side was closed. It says nothing about the peer.
func Interrupted(addr string, sent bool) error {
	if !sent {
		return fmt.Errorf("%s: %w: %w", addr, ErrNotSent, ErrClosed)
	}
	return fmt.Errorf("%s: %w", addr, ErrClosed)
}

// Invalid returns the error for an invalid request.
func Invalid(err error) error { return fmt.Errorf("%w: %w", node.ErrInvalid, err) }

// Malformed returns the error for an invalid response. The server that sent it counts as unreachable.
func Malformed(addr string, err error) error {
	return fmt.Errorf("%s: %w: malformed response: %w", addr, node.ErrUnreachable, err)
}
