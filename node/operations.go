package node

import (
	"context"

	"github.com/chordkv/chord/ring"
)

// Do executes an operation at the owner of its key: here or, forwarded, at another process. A write without a
// request id gets one, so that forwarding it twice is safe.
//
// Errors: ErrInvalid, ErrNotReady, ErrSuperseded, ErrNoRoute, ErrMinority, ErrStoreFull, ErrClockSkew, and a
// ConditionError: nothing was applied. ErrConsistency: too few replicas answered a read, or there are too few for a
// write, of which nothing was applied unless the error is ErrUnknown as well. ErrUnknown: a write may or may not
// take effect, for instance because ctx ended after it was sent.
func (p *Process) Do(ctx context.Context, op Op) (Result, error) {
	return p.serving().Do(ctx, op)
}

// DoEach is DoBatch for a caller that does not wait. It calls answer once for each operation, from whatever task, as
// soon as the outcome is known; answer must not wait either. Several operations may be on one key, in whatever order.
func (p *Process) DoEach(ctx context.Context, ops []Op, answer func(i int, r Result, err error)) {
	p.serving().DoEach(ctx, ops, answer)
}

// DoBatch makes one attempt at operations that came together. Those on one key take effect in any order. Those of
// each owner go there in one message. It returns when all are answered or ctx ends. Unless an error says what is wrong
// with the operation itself, Do may succeed afterwards. For a write it needs Op.Retry and the same request id, which
// must not be zero here.
//
// Errors: as Do.
func (p *Process) DoBatch(ctx context.Context, ops []Op) []Answer {
	return p.serving().DoBatch(ctx, ops)
}

// Serve executes an operation whose key an own node owns. Errors: as Do, and a NotOwnerError, which hints at the
// owner.
func (p *Process) Serve(ctx context.Context, op Op) (r Result, err error) {
	return p.serving().Serve(ctx, op)
}

// ServeAll is Serve for operations that came together. Those whose keys have the same members are carried out in
// common, at little more than the cost of one: a call to a member has the records of all. Each operation is answered
// by itself and once, as soon as its outcome is known. answer gets the answers that are known at the same time. It
// must not keep the list, and is called from several tasks at once, perhaps after ServeAll has returned.
func (p *Process) ServeAll(ctx context.Context, ops []Op, answer func([]Answer)) {
	p.serving().ServeAll(ctx, ops, answer)
}

// Watch calls tell with what a read by quorum finds under a key that an own node owns: first if that is newer than
// the version after, then whenever it has become newer. Of changes that follow each other closely it may tell only
// the last. An expired value is told with its version. If there is only something older than after, or nothing,
// because the ring was restored from a backup, that is told as Undone. Watch returns the error of ctx when that
// ends, that of tell when tell fails, or else one of Serve's: a NotOwnerError as soon as another process owns the
// key.
func (p *Process) Watch(ctx context.Context, key []byte, after Version, tell func(Result) error) error {
	if p.server == nil {
		return ErrNotReady
	}
	return p.server.Watch(ctx, key, after, tell)
}

// WatchPrefix calls tell with the keys that this process has stored and that have a prefix: those that are there, in
// ring order, and each under which something is stored, meanwhile and afterwards. For a slow tell it keeps only a
// batch of keys: if more come, it loses its place in the changes, and tells all keys again. WatchPrefix returns the
// error of ctx when that ends, that of tell when tell fails, or else ErrInvalid, ErrTooManyWatches, ErrNotReady when
// the process has left or stops, or an error of the store.
func (p *Process) WatchPrefix(ctx context.Context, prefix []byte, tell func(Stored) error) error {
	if p.server == nil {
		return ErrNotReady
	}
	return p.server.WatchPrefix(ctx, prefix, tell)
}

// Lookup finds the owner of an identifier iteratively: this process sees every hop, goes round nodes that do not
// answer, and tries other nodes while a live path exists. The owner has answered. With an error, the Lookup shows
// how far it came. Errors: ErrNotReady, ErrNoRoute, that of ctx.
func (p *Process) Lookup(ctx context.Context, id ring.ID) (Lookup, error) {
	return p.ring.Lookup(ctx, id)
}

// LookupBy is Lookup in the given style. A recursive lookup goes on iteratively when no answer comes. It is
// iterative from the start if hearsay names the owner: then either style takes one call.
func (p *Process) LookupBy(ctx context.Context, style Style, id ring.ID) (Lookup, error) {
	return p.ring.LookupBy(ctx, style, id)
}
