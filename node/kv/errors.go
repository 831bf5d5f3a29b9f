package kv

import (
	"errors"
	"fmt"

	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/ring"
)

// Test for these errors with errors.Is. If an RPC returns one of these errors, errors.Is also matches it on the calling
// side, because package rpc preserves the error across the network.
var (
	// ErrNotReady means that the server has not joined a ring yet, or has left it. Nothing was applied. Try another
	// server, or retry later.
	ErrNotReady = errors.New("not ready: the server has not joined the ring yet or is leaving it")
	// ErrUnreachable means that the peer refused or reset the connection, or did not respond in time. The peer may or may
	// not have executed the RPC.
	ErrUnreachable = errors.New("unreachable")
	// ErrNotSent means that an RPC definitely did not reach the peer. An error that matches ErrNotSent also wraps the
	// cause of the failure. The RPC is safe to retry on any server.
	ErrNotSent = errors.New("not sent")
	// ErrNoNode means that an RPC was addressed to a virtual node that the server does not host. This happens when a
	// different server now runs at the address of the virtual node. Treat the virtual node as failed.
	ErrNoNode = errors.New("no such virtual node on this server")
	// ErrNotOwner means that the node does not own the key; see NotOwnerError. Nothing was applied.
	ErrNotOwner = errors.New("not the owner of the key")
	// ErrSuperseded means that ownership of a key range is changing. The replicas have started to elect a new owner, so
	// they reject requests from the previous owner; see SupersededError. Nothing was applied. Retry once the election
	// has finished.
	ErrSuperseded = errors.New("ownership of the key is changing")
	// ErrNotFilled means that a replica has rejected an RPC because the replica's data is not yet in sync with the
	// owner's. The owner must first send its records to the replica. Nothing was applied.
	ErrNotFilled = errors.New("replica has not caught up with the owner yet")
	// ErrAnother means that an RPC reached a different replica than the caller intended. This happens if a different
	// server now runs at the address. It also happens if the same server has lost records or election state, because
	// the server then counts as a new replica. Nothing was applied.
	ErrAnother = errors.New("the server at this address is not the expected replica: it was replaced or has lost data")
	// ErrNoRoute means that the lookup did not reach the key's owner within the hop limit or the deadline. Nothing was
	// applied. Retry later.
	ErrNoRoute = errors.New("no route to the owner of the key")
	// ErrTaken means that a server cannot join because another server in the ring has the same identity; see TakenError.
	// The join cannot succeed until the other server has stopped.
	ErrTaken = errors.New("another server has the same identity")
	// ErrWrongCluster means that the peer belongs to a different cluster, usually because an address is misconfigured.
	// Nothing was applied, and retrying does not help.
	ErrWrongCluster = errors.New("wrong cluster")
	// ErrEncryption means a TLS mismatch: one server uses TLS and the other uses plaintext. No RPC between the two servers
	// succeeds until one is restarted with matching settings.
	ErrEncryption = errors.New("TLS mismatch: one side uses TLS and the other uses plaintext")
	// ErrRingExists means that bootstrapping a new ring has stopped because a peer already belongs to a ring. Join the
	// peer's ring instead.
	ErrRingExists = errors.New("a ring already exists")
	// ErrConsistency means that fewer replicas responded than the consistency level requires. A read is safe to retry.
	// A write may have been applied if the error also matches ErrUnknown.
	ErrConsistency = errors.New("too few replicas responded")
	// ErrQueued means that the owner has rejected an attempt that waited too long behind another operation, such as a
	// large transaction. The error also matches ErrConsistency, but a retry can succeed as soon as that operation ends.
	ErrQueued = errlike.New(ErrConsistency, "an earlier operation on this key or hash tag is still in flight")
	// ErrKeysClosed means that the key is unavailable because it has lost its quorum; see ClosedError. A majority of the
	// key's replicas is down, and the outage has lasted longer than a normal failover. The error also matches
	// ErrConsistency. Nothing was applied, and retrying does not help until a quorum is back.
	ErrKeysClosed = errors.New("no quorum")
	// ErrMinority is returned only by servers of older releases, and is kept so that clients can recognize it. It means
	// that, according to gossip, most servers in the cluster appear to have failed. Nothing was applied.
	ErrMinority = errors.New("the server cannot reach a majority of the cluster")
	// ErrUnknown means that a write was sent to replicas, but too few acknowledged it. The write may or may not take
	// effect. Retrying it with the same request ID is safe.
	ErrUnknown = errors.New("outcome unknown")
	// ErrForgotten means that a retry came too late: no server remembers the outcome of the original request. The error
	// also matches ErrUnknown. Further retries do not help. To find out whether the write was applied, read the key.
	ErrForgotten = errors.New("no server remembers whether an earlier attempt of this request was applied")
	// ErrCondition means that the key does not satisfy the operation's condition; see ConditionError. Nothing was
	// applied. Read the key's current state before you decide whether to retry.
	ErrCondition = errors.New("condition not met")
	// ErrApart means that the ring does not support multi-key transactions. There are two possible causes. One is that
	// the ring ignores {hash tags}, because it places each key by the SHA-256 hash of the whole key. The other is that
	// some servers run an older release without transactions. Nothing was applied. Write the keys one at a time if
	// atomicity is not required.
	ErrApart = errors.New("this ring does not support multi-key transactions")
	// ErrInvalid means that the request is malformed or exceeds a limit, such as the key or value size. Nothing was
	// applied, and retrying does not help.
	ErrInvalid = errors.New("invalid request")
	// ErrTooManyWatches means that the client or the server has reached its limit of open watches. Cancel some watches,
	// or retry later.
	ErrTooManyWatches = errors.New("too many watches")
	// ErrClockSkew means that some server's clock is wrong. Clocks matter because the version of every write contains a
	// timestamp. A server returns this error if a peer with a fast clock has assigned a version that is too far in the
	// future. A server also returns it if it knows that its own clock is wrong, and therefore refuses to assign
	// versions. The server that returns the error has applied nothing.
	ErrClockSkew = errors.New("clocks too far apart")
	// ErrStoreFull means that a replica is out of disk space or memory. Reads and deletes still work. Writes succeed again
	// once there is space. Retry a rejected write with a new request ID, because a retry with the old request ID is
	// rejected again even after space has been freed.
	ErrStoreFull = errors.New("no space left in the store")
	// ErrCorrupt means that a stored record fails its checksum. The record is never served, and repair replaces it from
	// another replica.
	ErrCorrupt = errors.New("stored record is corrupt")
	// ErrStale is kept for compatibility and is never returned. It used to mean that a server had been down for too
	// long.
	ErrStale = errors.New("server was disconnected for too long")
	// ErrStore means that the store has failed for a reason other than ErrStoreFull or ErrCorrupt. The error text gives
	// the reason.
	ErrStore = errors.New("storage error")
)

// NotOwnerError is the detailed form of ErrNotOwner. It names the node that the caller should ask instead, if the
// responding node knows one.
type NotOwnerError struct {
	Hint ring.Ref // zero if unknown
}

func (e *NotOwnerError) Error() string {
	if e.Hint.IsZero() {
		return ErrNotOwner.Error()
	}
	return fmt.Sprintf("%v: ask %v", ErrNotOwner, e.Hint)
}

// Is reports whether target is ErrNotOwner.
func (e *NotOwnerError) Is(target error) bool { return target == ErrNotOwner }

// TakenError is the detailed form of ErrTaken. It carries the address of the server that already has the same identity.
type TakenError struct{ Addr string }

func (e *TakenError) Error() string {
	return fmt.Sprintf("%v and is running at %s. This happens if a data directory was copied. Stop one of the two servers, or start this one with an empty directory", ErrTaken, e.Addr)
}

// Is reports whether target is ErrTaken.
func (e *TakenError) Is(target error) bool { return target == ErrTaken }

// SupersededError is the detailed form of ErrSuperseded. It identifies the newer election that has started for the key
// range.
type SupersededError struct {
	// Epoch is the number of the newer election. It is 0 if the node that returned the error is a candidate to own the
	// key, and its own election has not finished yet.
	Epoch uint64
	// Owner is the candidate in the newer election.
	Owner ring.ID
}

func (e *SupersededError) Error() string {
	if e.Epoch == 0 {
		return fmt.Sprintf("%v: an election is in progress", ErrSuperseded)
	}
	return fmt.Sprintf("%v: a newer election (ballot %v) has replaced the owner", ErrSuperseded, Ballot{e.Epoch, e.Owner})
}

// Is reports whether target is ErrSuperseded.
func (e *SupersededError) Is(target error) bool { return target == ErrSuperseded }

// Conflict is the reason why a conditional operation was rejected.
type Conflict uint8

// The reasons why a conditional operation can be rejected.
const (
	Exists    Conflict = iota + 1 // the key exists, but the condition requires it to be absent
	Missing                       // the key does not exist, but the operation requires it to exist
	Changed                       // the key's version differs from Op.Version
	NotNumber                     // the value is not a 64-bit decimal integer
	Overflow                      // the sum overflows a 64-bit integer
	Earlier                       // the request is a retry, and its condition failed on the first attempt
	Chunked                       // the value is split into blocks, and the operation works only on unsplit values
	WrongForm                     // the value is a collection, and the operation needs a plain value
)

// ConditionError is the detailed form of ErrCondition. It describes the key's actual state, which did not satisfy the
// condition. The error reports a version of the key only after a read quorum of replicas has stored that version.
type ConditionError struct {
	Conflict Conflict
	Found    bool    // the key exists
	Version  Version // version of the value or tombstone; zero if the key was never written
}

func (e *ConditionError) Error() string {
	switch e.Conflict {
	case Exists:
		return fmt.Sprintf("%v: the key already exists and has version %v", ErrCondition, e.Version)
	case Missing:
		return fmt.Sprintf("%v: the key has no value", ErrCondition)
	case Changed:
		return fmt.Sprintf("%v: the key has version %v", ErrCondition, e.Version)
	case NotNumber:
		return fmt.Sprintf("%v: the value (version %v) is not a 64-bit integer", ErrCondition, e.Version)
	case Overflow:
		return fmt.Sprintf("%v: the result would overflow a 64-bit integer (the value has version %v)", ErrCondition, e.Version)
	case Chunked:
		return fmt.Sprintf("%v: the value (version %v) is a large value that is stored in blocks", ErrCondition, e.Version)
	case WrongForm:
		return fmt.Sprintf("%v: the value (version %v) is a collection", ErrCondition, e.Version)
	}
	return fmt.Sprintf("%v on the first attempt of this request; the key now has version %v", ErrCondition, e.Version)
}

// Is reports whether target is ErrCondition.
func (e *ConditionError) Is(target error) bool { return target == ErrCondition }

// Dead reports whether an RPC error means that the caller should treat the called node as failed. It returns false for
// ErrConsistency, because a node that reports a missing quorum is itself alive.
func Dead(err error) bool {
	return (errors.Is(err, ErrUnreachable) || errors.Is(err, ErrNoNode) || errors.Is(err, ErrNotReady)) && !errors.Is(err, ErrConsistency)
}

// NotBegun reports whether err, the error of an RPC, guarantees that the peer never started to execute the operation.
func NotBegun(err error) bool {
	return errors.Is(err, ErrNotSent) || errors.Is(err, ErrNoNode) || errors.Is(err, ErrNotReady)
}

// ErrSilent means that the key's owner is not responding, and no new owner has taken over yet. The error also matches
// ErrNoRoute. Nothing was applied. Wait a few seconds before retrying.
var ErrSilent = fmt.Errorf("%w: the owner is not responding", ErrNoRoute)

// Refusal reports whether an RPC error guarantees that the replica stored none of the records in the request.
func Refusal(err error) bool {
	for _, e := range []error{ErrClockSkew, ErrSuperseded, ErrNotFilled, ErrAnother, ErrStoreFull, ErrNotReady} {
		if errors.Is(err, e) {
			return true
		}
	}
	return false
}
