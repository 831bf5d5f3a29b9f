package sharding

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/chordkv/chord/internal/clienterr"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/access"
)

const (
	maxShards      = 4096
	maxServiceName = 128
	// retryPause is the time between two attempts of a background step.
	retryPause = 100 * time.Millisecond
)

// Service follows the table of a service, and runs this program's member. S is the application's handle of a shard.
type Service[S any] struct {
	store  Store
	handle func(*Shard) S
	name   string
	shards int

	view    atomic.Pointer[tableView]
	stale   chan struct{} // asks for a new view
	readers sync.WaitGroup

	serving     atomic.Bool
	member      atomic.Pointer[member[S]] // the latest membership of this program, which may have ended
	lastAttempt atomic.Pointer[error]     // the result of the latest attempt to take a lease, join, or claim a shard
	changed     broadcast                 // of view, member, or the member's shards

	ctx context.Context // ends when the table is no longer followed
	end context.CancelCauseFunc
}

// Open reads the table of a service, and follows it until Close. It calls handle once for each ownership of a shard.
func Open[S any](ctx context.Context, store Store, name string, shards int, handle func(*Shard) S) (*Service[S], error) {
	s := &Service[S]{store: store, handle: handle, name: name, shards: shards, stale: make(chan struct{}, 1)}
	if name == "" || len(name) > maxServiceName || strings.ContainsAny(name, "{}") {
		return nil, s.wrap(fmt.Errorf("%w: the name must have 1 to %d bytes and no braces", node.ErrInvalid, maxServiceName))
	}
	if shards < 1 || shards > maxShards {
		return nil, s.wrap(fmt.Errorf("%w: the number of shards must be between 1 and %d, but is %d", node.ErrInvalid, maxShards, shards))
	}
	if err := s.refresh(ctx); err != nil {
		return nil, s.wrap(err)
	}
	s.ctx, s.end = context.WithCancelCause(context.Background())
	s.readers.Go(s.followTable)
	s.readers.Go(s.watchTable)
	return s, nil
}

// Close stops following the service, and ends the membership without a handover.
func (s *Service[S]) Close() {
	s.end(clienterr.Reword(rpc.ErrClosed, "the service has been closed"))
	s.readers.Wait()
}

// ShardOf returns the index of a key's shard.
func (s *Service[S]) ShardOf(key string) int {
	_, rest, _ := strings.Cut(key, "{") // as ring.Tag, which would need a copy of the key
	if tag, _, closed := strings.Cut(rest, "}"); closed && tag != "" {
		key = tag
	}
	return int(xxhash.Sum64String(key) % uint64(s.shards))
}

// Lookup returns the address to which the table assigns a key, or "". It does not allocate.
func (s *Service[S]) Lookup(key string) (addr string) {
	if s.ctx.Err() != nil {
		return ""
	}
	return s.view.Load().addrs[s.ShardOf(key)]
}

// Members returns the addresses of the members that are not leaving.
func (s *Service[S]) Members() []string {
	if s.ctx.Err() != nil {
		return nil
	}
	var addrs []string
	for _, m := range s.view.Load().Members {
		if !m.Leaving {
			addrs = append(addrs, m.Addr)
		}
	}
	return addrs
}

// Do calls f if this program owns the key's shard. If another member does, Do returns the address of that member.
func (s *Service[S]) Do(ctx context.Context, key string, f func(S) error) (owner string, err error) {
	if err := ctx.Err(); err != nil {
		return "", s.wrap(clienterr.Classify(err))
	}
	shard, owner, err := s.enter(ctx, s.ShardOf(key))
	if shard == nil {
		return owner, err
	}
	defer shard.calls.RUnlock()
	return "", f(shard.handle)
}

// enter waits until a shard admits a call of Do, or belongs to another member.
func (s *Service[S]) enter(ctx context.Context, index int) (_ *ownership[S], owner string, _ error) {
	for s.ctx.Err() == nil {
		changed := s.changed.next()
		var shard *ownership[S]
		var own string
		if m := s.member.Load(); m != nil {
			shard, own = m.shard(index), m.addr
		}
		if shard != nil && shard.admit() {
			return shard, "", nil
		}
		if addr := s.view.Load().addrs[index]; shard == nil && addr != "" && addr != own {
			return nil, addr, nil
		}
		select {
		case <-changed:
		case <-s.ctx.Done():
		case <-ctx.Done():
			return nil, "", s.wrap(s.noOwner(index, clienterr.Classify(ctx.Err())))
		}
	}
	return nil, "", s.wrap(context.Cause(s.ctx))
}

// noOwner returns the error of a call of Do that has stopped waiting. It names the reason for which this program cannot
// take shards, if there is one, because the background retries report it nowhere else.
func (s *Service[S]) noOwner(index int, err error) error {
	if last := s.lastAttempt.Load(); last != nil && *last != nil {
		return fmt.Errorf("shard %d has no owner: %w; this member's last attempt failed with: %s", index, err, (*last).Error())
	}
	return fmt.Errorf("shard %d has no owner: %w", index, err)
}

func (s *Service[S]) wrap(err error) error { return fmt.Errorf("service %q: %w", s.name, err) }

func (s *Service[S]) tableKey() string          { return s.name + "/table" }
func (s *Service[S]) leaseKey(id string) string { return s.name + "/member/" + id }
func (s *Service[S]) fenceKey(index int) string { return fmt.Sprintf("%s/{%[1]s/%d}", s.name, index) }

// version returns the version of a key without reading its value. The version is zero if the key does not exist.
func (s *Service[S]) version(ctx context.Context, key string) (v node.Version, err error) {
	op := get(key)
	op.Bare = true
	_, v, err = s.store.Do(ctx, op)
	if errors.Is(err, clienterr.ErrNotFound) {
		return v, nil
	}
	return v, err
}

// unusableKey is the error for a key of a service that holds an unexpected value.
type unusableKey struct {
	key    string
	reason error
}

func (e *unusableKey) Error() string        { return fmt.Sprintf("key %q: %v", e.key, e.reason) }
func (e *unusableKey) Is(target error) bool { return target == node.ErrCondition }

// permanent reports whether err ends a background step. Any other error is retried.
func permanent(err error) bool {
	is := func(target error) bool { return errors.Is(err, target) }
	_, unusable := errors.AsType[*unusableKey](err)
	// A timeout includes the error of the last attempt, which may have reached an address that another host has reused.
	stranger := is(access.ErrStranger) && !is(context.DeadlineExceeded)
	return unusable || stranger || is(rpc.ErrClosed) || is(access.ErrLogin) || is(access.ErrDenied) || is(clienterr.ErrWrongType) || is(node.ErrInvalid)
}

// broadcast wakes all goroutines that wait for a change. The zero value is ready to use.
type broadcast struct{ waiting atomic.Pointer[chan struct{}] }

// next returns a channel that the next call of notify closes. Call it before you read the state that may change.
func (b *broadcast) next() <-chan struct{} {
	for {
		if c := b.waiting.Load(); c != nil {
			return *c
		}
		b.waiting.CompareAndSwap(nil, new(make(chan struct{})))
	}
}

func (b *broadcast) notify() {
	if c := b.waiting.Swap(nil); c != nil {
		close(*c)
	}
}

// Store is the ring that holds a service's keys. Its errors are those of package chord.
type Store interface {
	// Do executes an operation, and returns the value and the version that it has read or written. A read needs a quorum.
	Do(ctx context.Context, op node.Op) (value []byte, version node.Version, err error)
	// DoOffline is like Do, but accepts the answer of a peer that works offline.
	DoOffline(ctx context.Context, op node.Op) (value []byte, version node.Version, err error)
	Txn(ctx context.Context, ops ...node.Op) error
	// Watch calls changed when the key may have changed, until ctx ends or the watch fails.
	Watch(ctx context.Context, key string, changed func())
}

func get(key string) node.Op { return node.Op{Kind: node.OpGet, Key: []byte(key)} }

// put may use the reserve of a full store, because the program that needs a service may be the one that has to delete
// data.
func put(key string, value []byte) node.Op {
	return node.Op{Kind: node.OpPut, Key: []byte(key), Value: value, Shrinks: true}
}

func del(key string) node.Op { return node.Op{Kind: node.OpDelete, Key: []byte(key)} }

func expiring(op node.Op, ttl time.Duration) node.Op {
	op.TTL = ttl
	return op
}

// ifVersion makes an operation conditional on the key's version, which is zero if the key must not exist.
func ifVersion(op node.Op, v node.Version) node.Op {
	if op.If, op.Version = node.IfVersion, v; v.IsZero() {
		op.If = node.IfAbsent
	}
	return op
}
