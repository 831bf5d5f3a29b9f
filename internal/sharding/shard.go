package sharding

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/chordkv/chord/internal/clienterr"
	"github.com/chordkv/chord/internal/lock"
	"github.com/chordkv/chord/node"
)

// Shard is one uninterrupted ownership of a shard.
type Shard struct {
	index     int
	fence     node.Version
	store     Store
	fenceKey  string
	calls     sync.RWMutex      // read-locked by each call of Do
	open      context.Context   // ends when Do must no longer be admitted
	abort     func(cause error) // ends open and the context of run
	uncertain atomic.Bool       // a transaction has had an unknown outcome
}

// ownership is a Shard with the application's handle of it.
type ownership[S any] struct {
	*Shard
	handle S
}

var errOwnershipEnded = clienterr.Reword(lock.ErrDeposed, "the ownership has ended")

// Index returns the number of the shard.
func (s *Shard) Index() int { return s.index }

// Fence returns the version with which this owner has claimed the shard.
func (s *Shard) Fence() node.Version { return s.fence }

// Key returns the full name of a key that is stored in this shard.
func (s *Shard) Key(name string) string { return s.fenceKey + "/" + name }

// Txn atomically applies operations to the shard's keys, unless another owner has started.
func (s *Shard) Txn(ops ...node.Op) error {
	if s.uncertain.Load() {
		return fmt.Errorf("shard %d: %w: an earlier transaction had an unknown outcome", s.index, errOwnershipEnded)
	}
	ctx := context.WithoutCancel(s.open)
	err := s.store.Txn(ctx, append([]node.Op{ifVersion(get(s.fenceKey), s.fence)}, ops...)...)
	switch {
	case err == nil:
		return nil
	case errors.Is(err, node.ErrUnknown):
		s.uncertain.Store(true)
		s.abort(fmt.Errorf("shard %d: %w: a transaction had an unknown outcome", s.index, errOwnershipEnded))
	case errors.Is(err, node.ErrCondition):
		err = s.explainConflict(ctx, err)
	}
	return fmt.Errorf("shard %d: %w", s.index, err)
}

// explainConflict finds out whether the fence or a condition of the caller has failed. In the first case, it ends the
// ownership. If the fence cannot be read, it returns the error of the read, because ErrConflict would tell the caller
// that its own condition has failed.
func (s *Shard) explainConflict(ctx context.Context, conflict error) error {
	_, version, err := s.store.Do(ctx, get(s.fenceKey))
	if err != nil && !errors.Is(err, clienterr.ErrNotFound) {
		return err
	}
	if version == s.fence {
		return conflict
	}
	s.abort(errOwnershipEnded)
	return errOwnershipEnded
}

// admit read-locks calls if the shard accepts a call of Do.
func (s *Shard) admit() bool { return s.open.Err() == nil && s.calls.TryRLock() }
