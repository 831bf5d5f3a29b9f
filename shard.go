package chord

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/chordkv/chord/node"
)

// Shard is one uninterrupted ownership of a shard of a [Service]. If the shard returns to this program, it is a new
// Shard. The methods are safe for concurrent use.
type Shard struct {
	// Index is the number of the shard, as returned by [Service.ShardOf].
	Index int
	// Fence is newer than the Fence of every earlier owner of the shard. Use it to guard other systems: see [Lock.Fence].
	Fence Version
	// Memory is for the application's state. It starts empty, because another owner may have changed the stored keys.
	Memory sync.Map

	store     serviceStore
	fenceKey  string
	calls     sync.RWMutex      // read-locked by each call of Do
	open      context.Context   // ends when Do must no longer be admitted
	abort     func(cause error) // ends open and the context of run
	uncertain atomic.Bool       // a transaction has had an unknown outcome
}

var errOwnershipEnded error = &rewordedError{ErrDeposed, "the ownership has ended"}

// Key returns the full name of a key that is stored in this shard. Write the key with [Shard.Txn], and read it with the
// methods of [Client]. Every owner of the shard gets the same result.
//
// The name can be any text, and does not select the shard. Pass the application's own keys to [Service.Do] and
// [Service.ShardOf], not the result of Key.
func (s *Shard) Key(name string) string { return s.fenceKey + "/" + name }

// Txn atomically applies operations to keys from [Shard.Key]. The operations can be [Put], [Add], [Delete], [Touch],
// and [Get] with [IfVersion] as a condition. Txn returns no values or versions, so it rejects [ReadVersion].
//
// Once the shard has been handed over or the next owner has started, the ring refuses the transaction, whatever the
// clocks say. Txn then returns [ErrDeposed]. Until then, Txn works even after the lease was lost or the service was
// closed. Without operations, Txn only checks that no other owner has started.
//
// After [ErrUnknown], Memory may differ from the stored keys, so Txn ends the ownership and the shard starts again. Txn
// takes no context, because a canceled request would cause such a restart. It returns within about 10 seconds.
//
// The transactions of one shard run one at a time. A ring with "--placement sha256" does not support them.
func (s *Shard) Txn(ops ...Op) error {
	if err := s.validate(ops); err != nil {
		return fmt.Errorf("shard %d: %w", s.Index, err)
	}
	if s.uncertain.Load() {
		return fmt.Errorf("shard %d: %w: an earlier transaction had an unknown outcome", s.Index, errOwnershipEnded)
	}
	ctx := context.WithoutCancel(s.open)
	err := s.store.Txn(ctx, append([]Op{Fenced(s.fenceKey, s.Fence)}, ops...)...)
	switch {
	case err == nil:
		return nil
	case errors.Is(err, ErrUnknown):
		s.uncertain.Store(true)
		s.abort(fmt.Errorf("shard %d: %w: a transaction had an unknown outcome", s.Index, errOwnershipEnded))
	case errors.Is(err, ErrConflict):
		err = s.explainConflict(ctx, err)
	}
	return fmt.Errorf("shard %d: %w", s.Index, err)
}

func (s *Shard) validate(ops []Op) error {
	prefix := []byte(s.Key(""))
	for _, o := range ops {
		if !bytes.HasPrefix(o.op.Key, prefix) {
			return fmt.Errorf("%w: the key %q is not from this shard's Key method", node.ErrInvalid, o.op.Key)
		}
		if o.version != nil || o.op.Kind == node.OpGet && o.op.If == node.Always {
			return fmt.Errorf("%w: a transaction returns no value or version; read %q with the Client", node.ErrInvalid, o.op.Key)
		}
	}
	return nil
}

// explainConflict finds out whether the fence or a condition of the caller has failed. In the first case, it ends the
// ownership. If the fence cannot be read, it returns the error of the read, because ErrConflict would tell the caller
// that its own condition has failed.
func (s *Shard) explainConflict(ctx context.Context, conflict error) error {
	var version Version
	if _, err := s.store.Get(ctx, s.fenceKey, ReadVersion(&version)); err != nil && !errors.Is(err, ErrNotFound) {
		return err
	}
	if version == s.Fence {
		return conflict
	}
	s.abort(errOwnershipEnded)
	return errOwnershipEnded
}

// admit read-locks calls if the shard accepts a call of Do.
func (s *Shard) admit() bool { return s.open.Err() == nil && s.calls.TryRLock() }
