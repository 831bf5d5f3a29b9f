package chord

import (
	"bytes"
	"context"
	"fmt"
	"sync"

	"github.com/chordkv/chord/internal/contract/forced"
	"github.com/chordkv/chord/internal/sharding"
	"github.com/chordkv/chord/node"
)

// Service divides keys among the programs that call [Service.Serve], which are its members. Each key belongs to one of
// a fixed number of shards, and each shard has at most one owner. The methods are safe for concurrent use.
type Service struct {
	service *sharding.Service[*Shard]
	name    string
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
	s, err := sharding.Open(ctx, serviceStore{c}, name, shards, func(owned *sharding.Shard) *Shard {
		return &Shard{Index: owned.Index(), Fence: owned.Fence(), owned: owned}
	})
	if err != nil {
		return nil, err
	}
	return &Service{s, name}, nil
}

// Close stops following the service. If [Service.Serve] is running, its shards stop without a graceful handover, and it
// returns [ErrClosed]. To hand the shards over, let Serve return before you call Close. The error is always nil.
func (s *Service) Close() error {
	s.service.Close()
	return nil
}

// ShardOf returns the index of a key's shard: the XXH64 hash of the key, modulo the number of shards. If the key has a
// hash tag (see [Client.Txn]), only the tag is hashed.
func (s *Service) ShardOf(key string) int { return s.service.ShardOf(key) }

// Lookup returns the address of the member that should receive the requests for a key. It answers from memory and does
// not allocate. The answer may be out of date, which the receiver finds out by calling [Service.Do].
//
// The address is empty if the service has no members, is closed, or has failed permanently. Do then returns the reason.
func (s *Service) Lookup(key string) (addr string) { return s.service.Lookup(key) }

// Members returns the addresses of the members that are not leaving, in the order in which they joined. Like
// [Service.Lookup], it answers from memory.
func (s *Service) Members() []string { return s.service.Members() }

// Do calls f if this program owns the key's shard and its lease is valid, and returns the error of f. Calls run
// concurrently, even for the same key. A handover waits for f, so keep f short, and do not call Do from f.
//
// If the key belongs to another member, Do returns a [*MovedError]. While the shard is moving to or from this program,
// or the service has no members, Do waits. If the deadline of ctx passes first, the error matches [ErrUnavailable].
//
// Do calls f at most once. If the error does not come from f, then f was not called, and a retry is safe.
func (s *Service) Do(ctx context.Context, key string, f func(*Shard) error) error {
	owner, err := s.service.Do(ctx, key, f)
	if owner != "" {
		return &MovedError{Addr: owner}
	}
	return err
}

// Serve makes this program a member until ctx ends. It then hands its shards over and returns nil. Keep accepting
// requests until shortly after Serve has returned, so that [Service.Do] can redirect the late ones.
//
// The address is any text of up to 512 bytes that tells other programs how to reach this member. It must be unique: a
// newer member with the same address takes over the shards, and Serve then returns [ErrConflict]. A Service allows one
// call of Serve at a time.
//
// For each shard that the member gains, Serve calls run in a new goroutine, unless run is nil. Do does not wait for run
// to initialize anything. The function must keep running until its context ends. If it returns earlier, the ownership
// ends and the shard starts again, at most once per second.
//
// When a shard has to move, Serve waits for the calls of Do, ends the context of run, and waits for run to return.
// Until then, run can still save its state with [Shard.Txn]. After the length of one lease, the shard moves anyway.
//
// The member renews a lease of 10 seconds. The only option is [ExpireIn], which sets another length of at least 100 ms.
// If the member crashes, its shards move when the lease expires. If the member loses its lease, the contexts of run end
// at once with the cause [ErrDeposed], and Serve joins again. Serve waits out any outage of the ring, and returns only
// permanent errors, such as [ErrDenied].
func (s *Service) Serve(ctx context.Context, addr string, run func(context.Context, *Shard), options ...Option) error {
	lease, err := leaseLength(options)
	if o := Get("", options...); err == nil && (o.version != nil || o.op.If != node.Always || o.op.Level != Get("").op.Level) {
		err = fmt.Errorf("%w: the only option of Serve is ExpireIn", node.ErrInvalid)
	}
	if err != nil {
		return fmt.Errorf("service %q: %w", s.name, err)
	}
	return s.service.Serve(ctx, addr, lease, run)
}

// Shard is one uninterrupted ownership of a shard of a [Service]. If the shard returns to this program, it is a new
// Shard. The methods are safe for concurrent use.
type Shard struct {
	// Index is the number of the shard, as returned by [Service.ShardOf].
	Index int
	// Fence is newer than the Fence of every earlier owner of the shard. Use it to guard other systems: see [Lock.Fence].
	Fence Version
	// Memory is for the application's state. It starts empty, because another owner may have changed the stored keys.
	Memory sync.Map

	owned *sharding.Shard
}

// Key returns the full name of a key that is stored in this shard. Write the key with [Shard.Txn], and read it with the
// methods of [Client]. Every owner of the shard gets the same result.
//
// The name can be any text, and does not select the shard. Pass the application's own keys to [Service.Do] and
// [Service.ShardOf], not the result of Key.
func (s *Shard) Key(name string) string { return s.owned.Key(name) }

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
	prefix, parts := []byte(s.Key("")), make([]node.Op, len(ops))
	for i, o := range ops {
		if !bytes.HasPrefix(o.op.Key, prefix) {
			return fmt.Errorf("shard %d: %w: the key %q is not from this shard's Key method", s.Index, node.ErrInvalid, o.op.Key)
		}
		if o.version != nil || o.op.Kind == node.OpGet && o.op.If == node.Always {
			return fmt.Errorf("shard %d: %w: a transaction returns no value or version; read %q with the Client", s.Index, node.ErrInvalid, o.op.Key)
		}
		parts[i] = o.op
	}
	return s.owned.Txn(parts...)
}

// serviceStore executes a service's operations through a Client, so that they fail with the errors of this package.
type serviceStore struct{ client *Client }

func (s serviceStore) Do(ctx context.Context, op node.Op) ([]byte, Version, error) {
	return s.DoOffline(forced.RequireQuorum(ctx), op)
}

func (s serviceStore) DoOffline(ctx context.Context, op node.Op) (value []byte, version Version, err error) {
	a := s.client.do(ctx, Op{op: op, version: &version})
	return a.Value, version, a.Err
}

func (s serviceStore) Txn(ctx context.Context, ops ...node.Op) error { return s.client.txn(ctx, ops) }

func (s serviceStore) Watch(ctx context.Context, key string, changed func()) {
	for range s.client.Watch(ctx, key) {
		changed()
	}
}
