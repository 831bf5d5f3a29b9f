package door

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/internal/client"
)

// Change computes a write from a key's current value. It returns a put, delete or touch without a key, condition or
// request ID, or nil to write nothing. Deleting or touching a missing key also writes nothing. The key keeps its TTL
// unless the write sets one; node.Forever clears it.
//
// A Change is called again if the key was modified concurrently, so only its last call may have any effect. It must not
// modify old.Value. If a large collection has changed since old was read, so that its pages cannot be read, the Change
// should return collection.ErrStale, and is then called again.
type Change func(old *node.Result) (*node.Op, error)

// ErrBusy reports that an update kept conflicting with concurrent writes. Nothing was applied.
var ErrBusy = errors.New("too many concurrent writes to the key")

const (
	minBackoff = 2 * time.Millisecond // bounds the random wait after the first conflict: a round trip or two
	maxBackoff = 64 * time.Millisecond
)

// Update reads a key, calls change, and applies the resulting write if the key has not changed since the read.
// Otherwise it starts over. It returns the result of the write, or of the read if there was no write. The error is one
// from [Keys.Do], [ErrBusy], or the unwrapped error from change.
func (k *Keys) Update(ctx context.Context, key []byte, change Change) (node.Result, error) {
	done, err := k.locks.lock(ctx, string(key))
	if err != nil {
		return node.Result{}, err
	}
	defer done()
	var stale Staleness
	for again := minBackoff; ; again = min(2*again, maxBackoff) {
		old, err := k.Do(ctx, node.Op{Kind: node.OpGet, Key: key}) // by quorum: with an old copy each round conflicts
		if err != nil {
			return node.Result{}, err
		}
		op, err := change(&old)
		if err = stale.Check(err, old); errors.Is(err, collection.ErrStale) {
			continue
		}
		if err != nil || op == nil || !old.Found && op.Kind != node.OpPut {
			return old, err
		}
		write := *op
		write.Key, write.If, write.Version = key, node.IfAbsent, node.Version{}
		if old.Found {
			write.If, write.Version = node.IfVersion, old.Version
		}
		write.Request = newRequestID() // another for each value: an owner refuses for ever what it has refused once
		r, err := k.doConditional(ctx, write, old.Found)
		if !conflicts(err) {
			return r, err
		}
		if client.Pause(ctx, rand.N(again)) != nil {
			return node.Result{}, fmt.Errorf("%w: %w", ErrBusy, ctx.Err())
		}
	}
}

// doConditional is Do for a conditional write. pinned says that the write replaces a specific version of some key.
//
// After a failover, the new owner of a busy key may be unable to tell whether an earlier attempt was applied. A pinned
// write can then be sent as a new request: versions never recur, so at most one of the two requests can succeed. If the
// new one fails, the outcome of the first remains unknown. A write that requires an absent key is not pinned, because
// the key may have been created and deleted again.
func (k *Keys) doConditional(ctx context.Context, op node.Op, pinned bool) (node.Result, error) {
	r, err := k.Do(ctx, op)
	if pinned && errors.Is(err, node.ErrForgotten) {
		op.Request = newRequestID()
		if again, failed := k.Do(ctx, op); failed == nil {
			return again, nil
		}
	}
	return r, err
}

// Staleness tells apart the two reasons why a page of a large collection can be missing: a concurrent write has
// replaced it, or it is lost. It remembers the versions that the keys had when a page was last found missing.
type Staleness []node.Version

// Check normally returns err unchanged. If err is collection.ErrStale and the keys have the same versions as at the
// previous such error, no write can have replaced the missing page. The page is then lost, and Check returns
// node.ErrCorrupt.
func (s *Staleness) Check(err error, old ...node.Result) error {
	if !errors.Is(err, collection.ErrStale) {
		return err
	}
	before := *s
	*s = nil
	for _, r := range old {
		*s = append(*s, r.Version)
	}
	if slices.Equal(before, *s) {
		return fmt.Errorf("%w: a page of the collection is missing", node.ErrCorrupt)
	}
	return err
}

// conflicts reports whether a write was refused because the key has changed since it was read.
func conflicts(err error) bool {
	var c *node.ConditionError
	if !certain(err) || !errors.As(err, &c) {
		return false
	}
	switch c.Conflict {
	case node.Exists, node.Missing, node.Changed, node.Earlier:
		return true
	}
	return false
}
