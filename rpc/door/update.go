package door

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/collection"
	"github.com/chordkv/chord/rpc/internal/client"
)

// Change makes of what a key has, a get's result, the write that takes its place: a put, delete or touch without key,
// condition and request id. nil is no write, and so is a delete or touch of a key without a value. Unless the write
// says what becomes of the expiry (node.Forever: none), it stays. A Change may be asked again, if the key has changed
// meanwhile, so it must keep nothing between calls but what its last call says. It must not change old.Value. If it
// reads parts of a collection that are not those of old any more, it returns a collection.ErrStale, and is asked again.
type Change func(old *node.Result) (*node.Op, error)

// ErrBusy says that others changed the key all the time. Nothing was applied.
var ErrBusy = errors.New("others keep changing the key")

const (
	minBackoff = 2 * time.Millisecond // bounds the random wait after the first conflict: a round trip or two
	maxBackoff = 64 * time.Millisecond
)

// Update reads a key, has change decide, and writes if the key is still the same; else it begins anew. It returns the
// result of the write or, without one, of the read. Errors: those of Do; ErrBusy; and, as it is, that of change.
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
		r, err := k.Do(ctx, write)
		if !conflicts(err) {
			return r, err
		}
		if client.Pause(ctx, rand.N(again)) != nil {
			return node.Result{}, fmt.Errorf("%w: %w", ErrBusy, ctx.Err())
		}
	}
}

// Staleness is what keys had when parts of a collection were missing.
type Staleness []node.Version

// Check returns another error if the keys are still the same: then these parts are lost.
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
		return fmt.Errorf("%w: a part of the collection is missing", node.ErrCorrupt)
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
