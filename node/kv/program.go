package kv

import (
	"fmt"
	"time"
)

// A program is work that must read keys before it can write them, such as a Redis script. An OpProgram carries it to
// the owner of Op.Key, which runs all waiting programs of that key's hash tag in order and commits them together.
// Package node treats the program (Op.Value) and its reply (Result.Value) as opaque bytes, and leaves their meaning to
// a Runner. See docs/decisions/0028-commands-at-the-owner.md.

// MaxProgramBytes limits the size of a program, and the size of its reply.
const MaxProgramBytes = 40 << 20

// CheckProgram validates an OpProgram. Its error wraps ErrInvalid.
func (o *Op) CheckProgram() error {
	switch _, number := o.Request.Sequence(); {
	case len(o.Value) > MaxProgramBytes:
		return fmt.Errorf("%w: the program has %d bytes, but the limit is %d", ErrInvalid, len(o.Value), MaxProgramBytes)
	case o.If != Always || o.Expiring():
		return fmt.Errorf("%w: a program accepts neither a condition nor a TTL", ErrInvalid)
	case o.Floor > number:
		return fmt.Errorf("%w: the program's request ID and floor do not come from a Sender", ErrInvalid)
	}
	return nil
}

// Runner executes programs, in order, on the keys of one hash tag. Each program must see the writes of those before it.
//
// A Runner may stop after any program except before the first, and the owner passes the rest to a later call. It
// should stop when the batch has run for a few milliseconds, or has become expensive to write. The owner may discard a
// batch and pass the same programs again, so a Runner must have no effects outside the Tag until Batch.Done is called.
//
// If a Runner returns an error, all programs of the call fail with it and nothing is applied. An error that concerns
// only one program belongs in that program's reply. The owner calls a Runner concurrently for different tags.
type Runner func(t Tag, programs [][]byte) (Batch, error)

// Tag gives a Runner access to the keys of one hash tag. A key without a hash tag forms a Tag by itself, as does every
// key under SHA-256 placement. A Tag is valid until the Runner and any Batch.Done return. It is not concurrency-safe.
type Tag interface {
	// Get returns the state of a key at the start of the batch. The batch commits only if the key is still in that
	// state. Get returns ErrApart for a key that does not belong to the Tag. After any other error, the Runner must
	// return that error.
	Get(key []byte) (Result, error)
	// Pages executes operations on the pages of large collections, and returns one answer for each. The operations must
	// have different keys. They take effect at once, and are not part of the commit.
	Pages(ops []Op) []Answer
	// Now returns the current time by which the owner decides whether a value has expired.
	Now() time.Time
	// Uint64 returns a random number from the owner's Runtime.
	Uint64() uint64
}

// Batch is the result of a Runner.
type Batch struct {
	// Replies holds the replies to the first programs. There must be at least one.
	Replies []Reply
	// Writes holds at most one put, delete or touch for each key that the Runner has read with Tag.Get. The writes have
	// no condition. A put keeps the key's expiry unless it sets Op.TTL or Op.Expires.
	Writes []Op
	// Done, if not nil, is called once with the outcome of the commit, before the tag's next batch starts. The writes
	// have been applied if err is nil, and may have been applied if err matches ErrUnknown.
	Done func(err error)
}

// Reply is the result of one program.
type Reply struct {
	Value []byte
	// Wrote is true if the program has changed a key, even if a later program of the batch has undone the change.
	Wrote bool
}
