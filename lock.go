package chord

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/chordkv/chord/node"
)

// A lock uses two keys. The lease key has a TTL, and its holder renews it, which changes its version. The lock's own
// key is written once per holder, so its version can serve as the fencing token and as a condition in transactions.

const (
	defaultLease = 10 * time.Second
	minLease     = 100 * time.Millisecond
	leaseSuffix  = ":lease"
	// holderPrefix begins the values of both keys, so that a lock never overwrites other data.
	holderPrefix = "chord lock "
	// maxLeaseMargin is how much earlier than the ring a holder considers its lease expired. It covers the tolerated
	// difference between the clocks of two servers. A short lease has a margin of only a third of its length.
	maxLeaseMargin = time.Second
	// maxLockWait is how long a waiter relies on its watch, which is late if the owner of the lease key hangs.
	maxLockWait = time.Second
)

// ErrDeposed means that a leader or the holder of a lock has lost its lease, or that the ownership of a [Shard] has
// ended. Another program may have taken over.
var ErrDeposed = errors.New("the lease was lost")

// errHeld means that another program has the lock.
var errHeld = errors.New("another program holds the lock")

// Lock is a lock that this program has acquired with [Client.Lock]. Its methods are safe for concurrent use.
type Lock struct {
	client        *Client
	key, leaseKey string
	holder        []byte // the value of both keys, which is unique to this Lock
	lease         time.Duration
	fence         Version

	ctx     context.Context
	end     context.CancelCauseFunc
	renewed chan struct{} // closed when renewal has stopped
	unlock  func() error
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
	l := &Lock{
		client: c, key: key, leaseKey: key + leaseSuffix, holder: []byte(holderPrefix + rand.Text()),
		lease: lease, renewed: make(chan struct{}),
	}
	if strings.HasSuffix(key, leaseSuffix) { // it would overwrite the lease of another lock
		return nil, fmt.Errorf("lock %q: %w: the key must not end in %q", key, node.ErrInvalid, leaseSuffix)
	}
	until, err := l.contend(ctx)
	if err != nil {
		return nil, fmt.Errorf("lock %q: %w", key, err)
	}
	l.ctx, l.end = context.WithCancelCause(context.WithoutCancel(ctx))
	l.unlock = sync.OnceValue(l.stop)
	go l.renew(until)
	return l, nil
}

// leaseLength returns the length of the lease that the options ask for.
func leaseLength(options []Option) (time.Duration, error) {
	lease := cmp.Or(Get("", options...).op.TTL, defaultLease)
	if lease < minLease || lease > node.MaxTTL {
		return 0, fmt.Errorf("%w: the lease must be finite and at least %v", node.ErrInvalid, minLease)
	}
	return lease, nil
}

// leaseDeadline returns when the holder must consider a lease expired, if it sends the write of that lease now.
func leaseDeadline(lease time.Duration) time.Time {
	return time.Now().Add(lease - min(lease/3, maxLeaseMargin))
}

// contend repeats attempts until it has the lock. It returns when the lease must be considered expired.
func (l *Lock) contend(ctx context.Context) (until time.Time, err error) {
	leave, err := l.client.locks.enter(ctx, l.key)
	if err != nil {
		return until, err
	}
	defer leave()
	for wrote := false; ; {
		var key, lease lockKey
		key, lease, err = l.read(ctx)
		switch {
		case err != nil:
		case !lease.version.IsZero() && !lease.ours: // it is ours after an attempt with an unknown outcome
			err = errHeld
		default:
			wrote = true
			until, err = l.acquire(ctx, key, lease)
		}
		if err == nil {
			l.client.locks.report(l.key, nil)
			return until, nil
		}
		if temporary(err) && ctx.Err() == nil {
			l.client.locks.report(l.key, err)
			l.wait(ctx, errors.Is(err, errHeld), lease.version)
		}
		if ctx.Err() == nil && temporary(err) {
			continue
		}
		if !errors.Is(err, ctx.Err()) {
			err = combine(ctx.Err(), err)
		}
		if wrote {
			_ = l.release() // otherwise the lease expires
		}
		return until, err
	}
}

// temporary reports whether a later attempt to acquire or renew a lock may succeed.
func temporary(err error) bool {
	return errors.Is(err, errHeld) || errors.Is(err, ErrUnavailable) || errors.Is(err, ErrUnknown) ||
		errors.Is(err, node.ErrStoreFull) || errors.Is(err, node.ErrClockSkew)
}

// lockKey is the state of one of a lock's keys.
type lockKey struct {
	version Version // zero if the key does not exist
	ours    bool
}

// read returns the state of the lock's key and of its lease key.
func (l *Lock) read(ctx context.Context) (key, lease lockKey, err error) {
	var keys [2]lockKey
	names := [2]string{l.key, l.leaseKey}
	for i, a := range l.client.Batch(ctx, Get(l.key), Get(l.leaseKey)) {
		switch {
		case errors.Is(a.Err, ErrNotFound):
		case a.Err != nil:
			return key, lease, a.Err
		case !bytes.HasPrefix(a.Value, []byte(holderPrefix)):
			return key, lease, fmt.Errorf("%w: the key %q holds a value that is not a lock", ErrConflict, names[i])
		default:
			keys[i] = lockKey{a.Version, bytes.Equal(a.Value, l.holder)}
		}
	}
	return keys[0], keys[1], nil
}

// acquire takes the lease and then the key, unless they have changed since they were read. It returns when the lease
// must be considered expired.
//
// The key is read before the lease is taken, and written only if it is unchanged. An attempt that stalls in between
// therefore cannot overwrite the fencing token of a later holder.
//
// The end of ctx does not interrupt a write. An abandoned write could take effect after release has looked for it, and
// the lock would then be held by nobody. The client's own timeout limits the wait.
func (l *Lock) acquire(ctx context.Context, key, lease lockKey) (until time.Time, err error) {
	writing := context.WithoutCancel(ctx)
	until, err = l.extend(writing, lease)
	if err = cmp.Or(err, ctx.Err()); err == nil {
		err = l.client.Put(writing, l.key, l.holder, IfVersion(key.version), ReadVersion(&l.fence), inReserve)
	}
	if errors.Is(err, ErrConflict) || err == nil && !time.Now().Before(until) {
		err = errHeld
	}
	return until, err
}

// extend writes the lease key, unless it has changed. It returns when the new lease must be considered expired.
func (l *Lock) extend(ctx context.Context, lease lockKey) (until time.Time, err error) {
	until = leaseDeadline(l.lease)
	return until, l.client.Put(ctx, l.leaseKey, l.holder, IfVersion(lease.version), ExpireIn(l.lease), inReserve)
}

// wait pauses between two attempts. If the lock is held, it ends as soon as the lease key is gone. The watch starts at
// the version that the attempt has seen, so it also reports a release that happened before it started.
func (l *Lock) wait(ctx context.Context, held bool, seen Version) {
	pause := min(l.lease, maxLockWait)
	if !held {
		pause /= 10
	}
	ctx, cancel := context.WithTimeout(ctx, pause)
	defer cancel()
	if held {
		_ = l.client.ring.Watch(ctx, []byte(l.leaseKey), seen, func(r node.Result) error { // after an error, the pause remains
			if !r.Found || bytes.Equal(r.Value, l.holder) {
				cancel()
			}
			return nil
		})
	}
	<-ctx.Done()
}

// renew keeps the lease until the Lock's context ends. It ends that context if the lease is lost.
func (l *Lock) renew(until time.Time) {
	defer close(l.renewed)
	depose := func(why error) { l.end(fmt.Errorf("lock %q: %w: %w", l.key, ErrDeposed, why)) }
	expiry := time.AfterFunc(time.Until(until), func() { depose(errors.New("it was not renewed in time")) })
	defer expiry.Stop()
	for pause := l.lease / 5; ; {
		select {
		case <-l.ctx.Done():
			return
		case <-time.After(pause):
		}
		switch until, err := l.renewOnce(); {
		case err == nil:
			expiry.Reset(time.Until(until))
			pause = l.lease / 5
		case temporary(err):
			pause = l.lease / 50
		default:
			depose(err)
		}
	}
}

// renewOnce reads the keys first, because an earlier renewal with an unknown outcome may have changed the version.
func (l *Lock) renewOnce() (until time.Time, err error) {
	key, lease, err := l.read(l.ctx)
	if err != nil {
		return until, err
	}
	if key.version != l.fence || !lease.ours {
		return until, errors.New("its keys have expired or were changed")
	}
	if until, err = l.extend(l.ctx, lease); errors.Is(err, ErrConflict) {
		err = errHeld // the next attempt finds out why
	}
	return until, err
}

// Fence returns the fencing token, which is newer than the tokens of all earlier holders of the lock. To guard a write
// in the ring, add [Fenced] to its transaction. To guard another system, send the token with each request, and have
// that system reject a token that is older than one it has seen. Compare tokens with a.Newer(b); see [Version].
func (l *Lock) Fence() Version { return l.fence }

// Context returns a context that ends when the lock is released or lost. If the lock was lost, context.Cause returns an
// error that matches [ErrDeposed].
func (l *Lock) Context() context.Context { return l.ctx }

// Unlock releases the lock and invalidates its fencing token. It returns [ErrDeposed] if the lock had already been
// lost. After any other error, the lock becomes free when its lease expires. Further calls return the same result.
func (l *Lock) Unlock() error { return l.unlock() }

func (l *Lock) stop() error {
	l.end(nil)
	<-l.renewed
	err := l.release()
	if lost := context.Cause(l.ctx); errors.Is(lost, ErrDeposed) {
		return lost
	}
	if err != nil {
		return fmt.Errorf("unlock %q: %w", l.key, err)
	}
	return nil
}

// releaseTimeout limits how long the release of a lock may delay its caller.
const releaseTimeout = 5 * time.Second

// release deletes the keys that this Lock has written. It returns ErrDeposed if the lock's key belongs to another
// holder.
func (l *Lock) release() error {
	ctx, cancel := context.WithTimeout(context.Background(), releaseTimeout)
	defer cancel()
	for first, lost := true, error(nil); ; first = false {
		key, lease, err := l.read(ctx)
		if first && err == nil && !key.ours {
			lost = ErrDeposed
		}
		if err == nil && key.ours {
			err = l.client.Delete(ctx, l.key, IfVersion(key.version))
		}
		if err == nil && lease.ours {
			err = l.client.Delete(ctx, l.leaseKey, IfVersion(lease.version))
		}
		var changed *node.ConditionError
		if !errors.As(err, &changed) { // a renewal that was still in flight changes the version
			return cmp.Or(err, lost)
		}
	}
}
