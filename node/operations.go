package node

import (
	"context"

	"github.com/chordkv/chord/ring"
)

// Do executes an operation on its key's owner, forwarding it if another server is the owner. It assigns a request ID to
// a write that has none, so that forwarding the write twice is safe.
//
// If the error matches ErrUnknown, a write may or may not take effect, for example because ctx ended after it was sent.
// Otherwise nothing was applied. ErrConsistency means that too few replicas were available. Other errors are
// ErrInvalid, ErrNotReady, ErrSuperseded, ErrNoRoute, ErrMinority, ErrStoreFull, ErrClockSkew and ConditionError.
func (p *Process) Do(ctx context.Context, op Op) (Result, error) {
	return p.serving().Do(ctx, op)
}

// DoEach is the asynchronous form of DoBatch. It calls answer once per operation, from any task, as soon as the outcome
// is known. answer must not block.
func (p *Process) DoEach(ctx context.Context, ops []Op, answer func(i int, r Result, err error)) {
	p.serving().DoEach(ctx, ops, answer)
}

// DoBatch makes one attempt at each operation, and sends those with the same owner in one message. The batch is not
// atomic, and operations on the same key take effect in any order. DoBatch returns when all operations have an outcome
// or ctx ends. The errors are those of Do.
//
// An operation that failed for a transient reason can be retried with Do. The retry of a write must set Op.Retry and
// use the same request ID, so writes in a batch need a non-zero ID.
func (p *Process) DoBatch(ctx context.Context, ops []Op) []Answer {
	return p.serving().DoBatch(ctx, ops)
}

// Serve executes an operation on a key that this server owns. Besides the errors of Do, it returns a NotOwnerError if
// another server owns the key.
func (p *Process) Serve(ctx context.Context, op Op) (r Result, err error) {
	return p.serving().Serve(ctx, op)
}

// ServeAll is Serve for a batch. Operations with the same replica set share one RPC to each replica, so they cost
// little more than a single operation. Each outcome is passed to answer exactly once, as soon as it is known, together
// with any others that are ready. answer must not retain the slice. It may be called concurrently, and after ServeAll
// has returned.
func (p *Process) ServeAll(ctx context.Context, ops []Op, answer func([]Answer)) {
	p.serving().ServeAll(ctx, ops, answer)
}

// Watch reports changes of a key that this server owns. It calls the function tell with the result of a quorum read
// whenever the key's version is newer than the last one reported. The argument after is the last version that the
// caller already knows. Changes in quick succession may be coalesced. An expiry is reported with the expired value's
// version. If the key has an older version or none, because the ring was restored from a backup, the result has Undone
// set.
//
// Watch returns when ctx ends, tell fails or Serve fails. In particular, it returns a NotOwnerError as soon as another
// server owns the key.
func (p *Process) Watch(ctx context.Context, key []byte, after Version, tell func(Result) error) error {
	if p.server == nil {
		return ErrNotReady
	}
	return p.server.Watch(ctx, key, after, tell)
}

// WatchPrefix reports the keys with a given prefix that this server stores. It calls the function tell with the
// existing keys in ring order, and with each key that is written during or after that listing. If tell is slow,
// WatchPrefix buffers up to one batch of changes. If the buffer overflows, it lists all keys again.
//
// WatchPrefix returns when ctx ends or tell fails. It can also return ErrInvalid, ErrTooManyWatches, a store error, or
// ErrNotReady if the server leaves or stops.
func (p *Process) WatchPrefix(ctx context.Context, prefix []byte, tell func(Stored) error) error {
	if p.server == nil {
		return ErrNotReady
	}
	return p.server.WatchPrefix(ctx, prefix, tell)
}

// Lookup finds the owner of an identifier iteratively. The server contacts every hop itself, and routes around nodes
// that do not respond as long as a live path exists. A successful result has been confirmed by the owner. After an
// error, the result shows how far the lookup got. The error is ErrNotReady, ErrNoRoute or ctx's error.
func (p *Process) Lookup(ctx context.Context, id ring.ID) (Lookup, error) {
	return p.ring.Lookup(ctx, id)
}

// LookupBy is like Lookup with a choice of style. A recursive lookup falls back to the iterative style if no response
// arrives. If the routing table already names the owner, the lookup is iterative from the start, because either style
// then takes one RPC.
func (p *Process) LookupBy(ctx context.Context, style Style, id ring.ID) (Lookup, error) {
	return p.ring.LookupBy(ctx, style, id)
}
