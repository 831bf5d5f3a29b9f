package chord

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/chordkv/chord/internal/contract/forced"
	"github.com/chordkv/chord/node"
)

// A service is built from ordinary keys, so the servers know nothing about it:
//
//	NAME/table          assigns the shards to the members; changes only when a member joins or leaves
//	NAME/member/ID      a member's lease
//	NAME/{NAME/7}       the fence of shard 7: names the member that holds the shard
//	NAME/{NAME/7}/KEY   the application's keys in shard 7
//
// The table says who should own a shard, and the fence says who does. A handover writes only the fence, so contention
// for the table can delay a join, but leaves no shard without an owner. See docs/decisions/0035-sharded-services.md.

const (
	maxShards      = 4096
	maxServiceName = 128
	// retryPause is the time between two attempts of a background step.
	retryPause = 100 * time.Millisecond
)

// serviceStore is the part of a Client that a Service uses. Tests replace it in order to run in virtual time.
type serviceStore interface {
	Get(ctx context.Context, key string, options ...Option) ([]byte, error)
	Put(ctx context.Context, key string, value []byte, options ...Option) error
	Touch(ctx context.Context, key string, expireIn time.Duration, options ...Option) error
	Delete(ctx context.Context, key string, options ...Option) error
	Txn(ctx context.Context, ops ...Op) error
	Watch(ctx context.Context, key string) iter.Seq2[Entry, error]
}

var _ serviceStore = (*Client)(nil)

// Service divides keys among the programs that call [Service.Serve], which are its members. Each key belongs to one of
// a fixed number of shards, and each shard has at most one owner. The methods are safe for concurrent use.
type Service struct {
	store  serviceStore
	name   string
	shards int

	view    atomic.Pointer[tableView]
	stale   chan struct{} // asks for a new view
	readers sync.WaitGroup

	serving     atomic.Bool
	member      atomic.Pointer[member] // the latest membership of this program, which may have ended
	lastAttempt atomic.Pointer[error]  // the result of the latest attempt to take a lease, join, or claim a shard
	changed     broadcast              // of view, member, or the member's shards

	ctx context.Context // ends when the table is no longer followed
	end context.CancelCauseFunc
}

// MovedError is returned by [Service.Do] if the key belongs to another member.
type MovedError struct {
	Addr string // the address that the other member passed to Serve
}

func (e *MovedError) Error() string { return "the key belongs to the member " + e.Addr }

// Service opens the service with the given name, and follows its membership until [Service.Close]. ctx applies only to
// opening. To become a member, call [Service.Serve]. A program that only routes requests needs no more than
// [Service.Lookup] and read access.
//
// The first member permanently fixes the number of shards, which is at most 4,096. If a program passes another number,
// Service fails with [ErrConflict]. Choose about ten times the largest number of members.
//
// The name has 1 to 128 bytes and no braces. All keys of the service begin with name + "/". They are in database 0,
// which must not evict keys.
func (c *Client) Service(ctx context.Context, name string, shards int) (*Service, error) {
	return openService(ctx, c, name, shards)
}

func openService(ctx context.Context, store serviceStore, name string, shards int) (*Service, error) {
	s := &Service{store: store, name: name, shards: shards, stale: make(chan struct{}, 1)}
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

// Close stops following the service. If [Service.Serve] is running, its shards stop without a graceful handover, and it
// returns [ErrClosed]. To hand the shards over, let Serve return before you call Close. The error is always nil.
func (s *Service) Close() error {
	s.end(&rewordedError{ErrClosed, "the service has been closed"})
	s.readers.Wait()
	return nil
}

// ShardOf returns the index of a key's shard: the XXH64 hash of the key, modulo the number of shards. If the key has a
// hash tag (see [Client.Txn]), only the tag is hashed.
func (s *Service) ShardOf(key string) int {
	_, rest, _ := strings.Cut(key, "{") // as ring.Tag, which would need a copy of the key
	if tag, _, closed := strings.Cut(rest, "}"); closed && tag != "" {
		key = tag
	}
	return int(xxhash.Sum64String(key) % uint64(s.shards))
}

// Lookup returns the address of the member that should receive the requests for a key. It answers from memory and does
// not allocate. The answer may be out of date, which the receiver finds out by calling [Service.Do].
//
// The address is empty if the service has no members, is closed, or has failed permanently. Do then returns the reason.
func (s *Service) Lookup(key string) (addr string) {
	if s.ctx.Err() != nil {
		return ""
	}
	return s.view.Load().addrs[s.ShardOf(key)]
}

// Members returns the addresses of the members that are not leaving, in the order in which they joined. Like
// [Service.Lookup], it answers from memory.
func (s *Service) Members() []string {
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

// Do calls f if this program owns the key's shard and its lease is valid, and returns the error of f. Calls run
// concurrently, even for the same key. A handover waits for f, so keep f short, and do not call Do from f.
//
// If the key belongs to another member, Do returns a [*MovedError]. While the shard is moving to or from this program,
// or the service has no members, Do waits. If the deadline of ctx passes first, the error matches [ErrUnavailable].
//
// Do calls f at most once. If the error does not come from f, then f was not called, and a retry is safe.
func (s *Service) Do(ctx context.Context, key string, f func(*Shard) error) error {
	if err := ctx.Err(); err != nil {
		return s.wrap(classify(err))
	}
	shard, err := s.enter(ctx, s.ShardOf(key))
	if err != nil {
		return err
	}
	defer shard.calls.RUnlock()
	return f(shard)
}

// enter waits until a shard admits a call of Do, or belongs to another member.
func (s *Service) enter(ctx context.Context, index int) (*Shard, error) {
	for s.ctx.Err() == nil {
		changed := s.changed.next()
		var shard *Shard
		var own string
		if m := s.member.Load(); m != nil {
			shard, own = m.shard(index), m.addr
		}
		if shard != nil && shard.admit() {
			return shard, nil
		}
		if addr := s.view.Load().addrs[index]; shard == nil && addr != "" && addr != own {
			return nil, &MovedError{Addr: addr}
		}
		select {
		case <-changed:
		case <-s.ctx.Done():
		case <-ctx.Done():
			return nil, s.wrap(s.noOwner(index, classify(ctx.Err())))
		}
	}
	return nil, s.wrap(context.Cause(s.ctx))
}

// noOwner returns the error of a call of Do that has stopped waiting. It names the reason for which this program cannot
// take shards, if there is one, because the background retries report it nowhere else.
func (s *Service) noOwner(index int, err error) error {
	if last := s.lastAttempt.Load(); last != nil && *last != nil {
		return fmt.Errorf("shard %d has no owner: %w; this member's last attempt failed with: %s", index, err, (*last).Error())
	}
	return fmt.Errorf("shard %d has no owner: %w", index, err)
}

func (s *Service) wrap(err error) error { return fmt.Errorf("service %q: %w", s.name, err) }

func (s *Service) tableKey() string          { return s.name + "/table" }
func (s *Service) leaseKey(id string) string { return s.name + "/member/" + id }
func (s *Service) fenceKey(index int) string { return fmt.Sprintf("%s/{%[1]s/%d}", s.name, index) }

// version returns the version of a key without reading its value. The version is zero if the key does not exist.
func (s *Service) version(ctx context.Context, key string) (v Version, err error) {
	_, err = s.store.Get(forced.RequireQuorum(ctx), key, ReadVersion(&v), func(o *Op) { o.op.Bare = true })
	if errors.Is(err, ErrNotFound) {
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
func (e *unusableKey) Is(target error) bool { return target == ErrConflict }

// permanent reports whether err ends a background step. Any other error is retried.
func permanent(err error) bool {
	is := func(target error) bool { return errors.Is(err, target) }
	_, unusable := errors.AsType[*unusableKey](err)
	// A timeout includes the error of the last attempt, which may have reached an address that another host has reused.
	stranger := is(ErrStranger) && !is(context.DeadlineExceeded)
	return unusable || stranger || is(ErrClosed) || is(ErrLogin) || is(ErrDenied) || is(ErrWrongType) || is(node.ErrInvalid)
}

// sleep waits for d, and reports whether ctx is still active.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err() == nil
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
