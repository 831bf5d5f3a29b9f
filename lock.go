package chord

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/chordkv/chord/internal/clienterr"
	"github.com/chordkv/chord/internal/lock"
	"github.com/chordkv/chord/node"
)

const (
	defaultLease = lock.DefaultLease
	minLease     = 100 * time.Millisecond
)

// ErrDeposed means that a leader or the holder of a lock has lost its lease, or that the ownership of a [Shard] has
// ended. Another program may have taken over.
var ErrDeposed = lock.ErrDeposed

// Lock is a lock that this program has acquired with [Client.Lock]. Its methods are safe for concurrent use.
type Lock struct {
	held *lock.Lock
}

// Lock waits until no other program holds the lock with the given key, and acquires it. ctx applies only to waiting.
// The caller must call [Lock.Unlock]. The waiters of one Client are served in order, and only the first of them
// contacts the ring. There is no order among clients.
//
// If Lock fails, it leaves nothing held. When ctx ends during an attempt, Lock therefore waits for the write in flight
// and undoes it. If the ring becomes unavailable at that moment, the lock is free again when the lease expires.
//
// The client renews a lease in the background. If the program dies or cannot reach the ring, the lease expires and
// another program can acquire the lock. The lease lasts 10 seconds; the option [ExpireIn] changes that. A failover of
// the ring can take about a second, so a lease of one or two seconds may be lost when a server fails.
//
// A program that was paused can act for a moment before it notices that its lease has expired. Protect what the lock
// guards with [Lock.Fence].
//
// The lock stores key and key + ":lease". It fails with [ErrConflict] if either of them holds other data. The key
// itself must not end in ":lease".
func (c *Client) Lock(ctx context.Context, key string, options ...Option) (*Lock, error) {
	lease, err := leaseLength(options)
	if err != nil {
		return nil, fmt.Errorf("lock %q: %w", key, err)
	}
	held, err := lock.Acquire(ctx, lockRing{c}, c.locks, lock.Request{Key: key, Lease: lease})
	if err != nil {
		return nil, err
	}
	return &Lock{held}, nil
}

// leaseLength returns the length of the lease that the options ask for.
func leaseLength(options []Option) (time.Duration, error) {
	lease := cmp.Or(Get("", options...).op.TTL, defaultLease)
	if lease < minLease || lease > node.MaxTTL {
		return 0, fmt.Errorf("%w: the lease must be finite and at least %v", node.ErrInvalid, minLease)
	}
	return lease, nil
}

// Fence returns the fencing token, which is newer than the tokens of all earlier holders of the lock. To guard a write
// in the ring, add [Fenced] to its transaction. To guard another system, send the token with each request, and have
// that system reject a token that is older than one it has seen. Compare tokens with a.Newer(b); see [Version].
func (l *Lock) Fence() Version { return l.held.Fence() }

// Context returns a context that ends when the lock is released or lost. If the lock was lost, context.Cause returns an
// error that matches [ErrDeposed].
func (l *Lock) Context() context.Context { return l.held.Context() }

// Unlock releases the lock and invalidates its fencing token. It returns [ErrDeposed] if the lock had already been
// lost. After any other error, the lock becomes free when its lease expires. Further calls return the same result.
func (l *Lock) Unlock() error { return l.held.Unlock() }

// lockRing executes a lock's operations through a Client, so that they fail with the errors of this package.
type lockRing struct{ client *Client }

func (r lockRing) Do(ctx context.Context, op node.Op) (node.Result, error) {
	result, err := r.client.run(ctx, op)
	a := r.client.answer(ctx, Op{op: op}, result, err)
	if errors.Is(a.Err, ErrNotFound) {
		return node.Result{}, nil
	}
	return node.Result{Found: true, Value: a.Value, Version: a.Version}, a.Err
}

func (r lockRing) Watch(ctx context.Context, key []byte, after Version, fn func(node.Result) error) error {
	return r.client.ring.Watch(ctx, key, after, fn)
}

// Lead waits until no other program leads under the key, and then calls f as the leader. When f returns, Lead steps
// down. Leadership is a [Lock] that is held while f runs: see [Client.Lock] for the lease, the options and the keys.
//
// The context of f ends when ctx ends or leadership is lost, and f should then return promptly. The fencing token is
// newer than that of every earlier leader: see [Lock.Fence].
//
// Lead returns the error of f. The error also matches [ErrDeposed] if leadership was lost before f returned. To run for
// leader again, call Lead in a loop.
func (c *Client) Lead(ctx context.Context, key string, f func(ctx context.Context, fence Version) error, options ...Option) (err error) {
	l, err := c.Lock(ctx, key, options...)
	if err != nil {
		return err
	}
	defer func() {
		if lost := l.Unlock(); errors.Is(lost, ErrDeposed) { // after another error, the lease expires by itself
			err = clienterr.Combine(lost, err)
		}
	}()
	term, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(l.Context(), func() { cancel(context.Cause(l.Context())) })()
	return f(term, l.Fence())
}

// Fenced returns a condition for [Client.Txn]: fence must be the current fencing token of the lock or election with the
// given key. Once the holder has released the lock, or another program has acquired it, the transaction fails with
// [ErrConflict]. The key must have the same hash tag as the transaction's other keys.
func Fenced(key string, fence Version) Op {
	if fence.IsZero() { // it would require a missing key, and so pass while nobody leads
		fence.Origin = 1
	}
	return Get(key, IfVersion(fence))
}
