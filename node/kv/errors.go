package kv

import (
	"errors"
	"fmt"

	"github.com/chordkv/chord/ring"
)

// Test for these errors with errors.Is. Package rpc preserves that across the network for every error that an RPC can
// return.
var (
	// ErrNotReady means that the server has not joined a ring yet, or has left it. Nothing was applied. Try another
	// server, or retry later.
	ErrNotReady = errors.New("not ready: the server has not joined the ring yet or is leaving it")
	// ErrUnreachable means that the peer refused or reset the connection, or did not respond in time. It may or may not
	// have executed the RPC.
	ErrUnreachable = errors.New("unreachable")
	// ErrNotSent accompanies the error of an RPC that definitely did not reach the peer. The RPC is safe to retry on
	// any server.
	ErrNotSent = errors.New("not sent")
	// ErrNoNode means that the server does not host the virtual node that the RPC addressed, because a different server
	// now runs at that address. Treat the node as failed.
	ErrNoNode = errors.New("no such virtual node on this server")
	// ErrNotOwner means that the node does not own the key; see NotOwnerError. Nothing was applied.
	ErrNotOwner = errors.New("not the owner of the key")
	// ErrSuperseded means that the owner's ballot is outdated because a newer one has been promised for the key range;
	// see SupersededError. Nothing was applied. Retry once the election has finished.
	ErrSuperseded = errors.New("ownership of the key is changing")
	// ErrNotFilled means that a replica has rejected an owner's RPC because that owner has not brought the replica's data
	// in sync yet. The owner must send its records first. Nothing was applied.
	ErrNotFilled = errors.New("replica has not caught up with the owner yet")
	// ErrAnother means that the server at this address is not the replica that the RPC was meant for. Either it is a
	// different server, or it has lost records or promises and therefore counts as a new replica. Nothing was applied.
	ErrAnother = errors.New("a different replica is at this address")
	// ErrNoRoute means that the lookup did not reach the key's owner within the hop limit or the deadline. Nothing was
	// applied. Retry later.
	ErrNoRoute = errors.New("no route to the owner of the key")
	// ErrTaken means that the ring already contains a server with this server's identity; see TakenError. This server
	// cannot join until the other one has stopped.
	ErrTaken = errors.New("another server has the same identity")
	// ErrWrongCluster means that the peer belongs to a different cluster, usually because an address is misconfigured.
	// Nothing was applied, and retrying does not help.
	ErrWrongCluster = errors.New("wrong cluster")
	// ErrEncryption means that one server uses TLS and the other plaintext. No RPC succeeds until one of them is
	// restarted with matching settings.
	ErrEncryption = errors.New("one side is encrypted, the other is not")
	// ErrRingExists means that a server that waits to bootstrap a ring has found a peer that already belongs to one.
	// Join that ring instead.
	ErrRingExists = errors.New("a ring exists already")
	// ErrConsistency means that fewer replicas responded than the consistency level requires. A read is safe to retry.
	// A write may have been applied if the error also matches ErrUnknown.
	ErrConsistency = errors.New("too few replicas responded")
	// ErrKeysClosed means that the key is unavailable because a majority of its replicas has been down for longer than
	// an election takes; see ClosedError. The error also matches ErrConsistency. Nothing was applied, and retrying does
	// not help until a quorum is back.
	ErrKeysClosed = errors.New("no quorum")
	// ErrMinority is returned only by servers of earlier releases, when gossip reports most of the cluster as failed.
	// Nothing was applied.
	ErrMinority = errors.New("in the minority of the cluster")
	// ErrUnknown means that a write was sent to replicas, but too few acknowledged it. The write may or may not take
	// effect. Retrying it with the same request ID is safe.
	ErrUnknown = errors.New("outcome unknown")
	// ErrForgotten accompanies ErrUnknown when a retry comes so late that no server remembers the outcome of the
	// request. Further retries do not help. Read the key instead.
	ErrForgotten = errors.New("no server remembers whether an earlier attempt of this request was applied")
	// ErrCondition means that the key does not satisfy the operation's condition; see ConditionError. Nothing was
	// applied. Read the key and decide again.
	ErrCondition = errors.New("condition not met")
	// ErrApart means that the ring does not support multi-key transactions, because it places keys by SHA-256 or
	// because some of its servers run an earlier release. Nothing was applied. Write the keys one at a time if
	// atomicity is not required.
	ErrApart = errors.New("this ring does not support multi-key transactions")
	// ErrInvalid means that the request is malformed or exceeds a limit, such as the key or value size. Nothing was
	// applied, and retrying does not help.
	ErrInvalid = errors.New("invalid request")
	// ErrTooManyWatches means that the client or the server has reached its limit of open watches. Cancel some watches,
	// or retry later.
	ErrTooManyWatches = errors.New("too many watches")
	// ErrClockSkew means that a version is too far in the future because the server that assigned it has a fast clock,
	// or that a server refuses to assign versions because it knows that its clock is wrong. The server that returns
	// this error has applied nothing.
	ErrClockSkew = errors.New("clocks too far apart")
	// ErrStoreFull means that a replica is out of disk space or memory. Reads and deletes still work. Writes succeed
	// again once there is space, but need a new request ID: a request that was rejected stays rejected.
	ErrStoreFull = errors.New("no space left in the store")
	// ErrCorrupt means that a stored record fails its checksum. The record is never served, and repair replaces it from
	// another replica.
	ErrCorrupt = errors.New("stored record is corrupt")
	// ErrStale is never returned. Earlier releases used it for a server that had been down for too long.
	ErrStale = errors.New("server was disconnected for too long")
	// ErrStore means that the store failed for another reason, which the error text gives.
	ErrStore = errors.New("store")
)

// NotOwnerError is an ErrNotOwner that names the node to ask instead, if the responding node knows it.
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

// TakenError is an ErrTaken that carries the address of the other server.
type TakenError struct{ Addr string }

func (e *TakenError) Error() string {
	return fmt.Sprintf("%v: it runs at %s; was the data directory copied? Stop one of the two servers, or start this one with an empty directory", ErrTaken, e.Addr)
}

// Is reports whether target is ErrTaken.
func (e *TakenError) Is(target error) bool { return target == ErrTaken }

// SupersededError is an ErrSuperseded that carries the newer ballot.
type SupersededError struct {
	Epoch uint64  // the newer ballot's epoch; 0 if the node that was asked is about to be re-elected
	Owner ring.ID // the newer ballot's node
}

func (e *SupersededError) Error() string {
	if e.Epoch == 0 {
		return fmt.Sprintf("%v: an election is in progress", ErrSuperseded)
	}
	return fmt.Sprintf("%v: superseded by ballot %v", ErrSuperseded, Ballot{e.Epoch, e.Owner})
}

// Is reports whether target is ErrSuperseded.
func (e *SupersededError) Is(target error) bool { return target == ErrSuperseded }

// Conflict is the reason why a conditional operation was rejected.
type Conflict uint8

// The reasons why a conditional operation can be rejected.
const (
	Exists    Conflict = iota + 1 // the key exists, but must not
	Missing                       // the key does not exist, but must
	Changed                       // the key has a different version
	NotNumber                     // the value is not a 64-bit decimal integer
	Overflow                      // the sum overflows a 64-bit integer
	Earlier                       // the condition failed on the first attempt of this request
	Chunked                       // the value is stored in blocks, and the operation needs the whole value
	WrongForm                     // the value is a collection, and the operation needs a plain value
)

// ConditionError is an ErrCondition that describes the key's actual state. The version that it reports has already been
// stored by a read quorum of replicas.
type ConditionError struct {
	Conflict Conflict
	Found    bool    // the key exists
	Version  Version // version of the value or tombstone; zero if the key was never written
}

func (e *ConditionError) Error() string {
	switch e.Conflict {
	case Exists:
		return fmt.Sprintf("%v: the key exists, version %v", ErrCondition, e.Version)
	case Missing:
		return fmt.Sprintf("%v: the key has no value", ErrCondition)
	case Changed:
		return fmt.Sprintf("%v: the key has version %v", ErrCondition, e.Version)
	case NotNumber:
		return fmt.Sprintf("%v: the value, version %v, is not a 64-bit integer", ErrCondition, e.Version)
	case Overflow:
		return fmt.Sprintf("%v: the sum overflows a 64-bit integer; the value has version %v", ErrCondition, e.Version)
	case Chunked:
		return fmt.Sprintf("%v: the value, version %v, is a large value that is stored in blocks", ErrCondition, e.Version)
	case WrongForm:
		return fmt.Sprintf("%v: the value, version %v, is a collection", ErrCondition, e.Version)
	}
	return fmt.Sprintf("%v on the first attempt of this request; the key now has version %v", ErrCondition, e.Version)
}

// Is reports whether target is ErrCondition.
func (e *ConditionError) Is(target error) bool { return target == ErrCondition }

// Dead reports whether an RPC error means that the caller should treat the node as failed. A node that reports a
// missing quorum is alive.
func Dead(err error) bool {
	return (errors.Is(err, ErrUnreachable) || errors.Is(err, ErrNoNode) || errors.Is(err, ErrNotReady)) && !errors.Is(err, ErrConsistency)
}

// NotBegun reports whether an RPC error guarantees that the peer did not start to execute the operation.
func NotBegun(err error) bool {
	return errors.Is(err, ErrNotSent) || errors.Is(err, ErrNoNode) || errors.Is(err, ErrNotReady)
}

// ErrSilent is an ErrNoRoute that means that the key's owner does not respond and has not been replaced yet. Nothing
// was applied. Wait a few seconds before retrying.
var ErrSilent = fmt.Errorf("%w: the owner is not responding", ErrNoRoute)

// Refusal reports whether an RPC error guarantees that the replica stored none of the records that it was sent.
func Refusal(err error) bool {
	for _, e := range []error{ErrClockSkew, ErrSuperseded, ErrNotFilled, ErrAnother, ErrStoreFull, ErrNotReady} {
		if errors.Is(err, e) {
			return true
		}
	}
	return false
}
