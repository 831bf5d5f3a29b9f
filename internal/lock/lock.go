package lock

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/internal/base/pace"
	"github.com/chordkv/chord/internal/clienterr"
	"github.com/chordkv/chord/internal/contract/forced"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc"
)

// DefaultLease is the length of a lease unless the user chooses another.
const DefaultLease = 10 * time.Second

const (
	leaseSuffix = ":lease"
	// holderPrefix begins the values of both keys, so that a lock never overwrites other data.
	holderPrefix = "chord lock "
	// maxLeaseMargin is how much earlier than the ring a holder considers its lease expired. It covers the tolerated
	// difference between the clocks of two servers. A short lease has a margin of only a third of its length.
	maxLeaseMargin = time.Second
	// maxLockWait is how long a waiter relies on its watch, which is late if the owner of the lease key hangs.
	maxLockWait = time.Second
)

// ErrDeposed means that the holder has lost its lease, and must stop its work.
var ErrDeposed = errors.New("the lease was lost")

// ErrHeld means that another program has the lock. The caller may try again.
var ErrHeld = errors.New("another program holds the lock")

// Ring is the client through which a lock reaches its keys.
type Ring interface {
	Do(ctx context.Context, op node.Op) (node.Result, error)
	Watch(ctx context.Context, key []byte, after node.Version, fn func(node.Result) error) error
}

// quorumRing rejects the answers of a peer that works offline, on which a lock must never act.
type quorumRing struct{ Ring }

func (r quorumRing) Do(ctx context.Context, op node.Op) (node.Result, error) {
	return r.Ring.Do(forced.RequireQuorum(ctx), op)
}

// Request describes the lock to acquire.
type Request struct {
	Key   string
	Lease time.Duration
	// GiveUp is the time after which a failed attempt is not repeated, or zero to repeat forever. Unlike the deadline of
	// a context, it always allows one complete attempt.
	GiveUp time.Time
	// FailOffline ends the wait when the peer works offline, which may last for days.
	FailOffline bool
	// Grace extends the lease in the ring, but not the Lock's deadline, so that the holder has time to stop its work.
	Grace time.Duration
	// MinHold is how long after its acquisition the lock stays taken, even if its holder unlocks it or dies.
	MinHold time.Duration
	// Description tells waiters who holds the lock.
	Description string
	// Held, if not nil, is called whenever an attempt finds another holder. It receives that holder's [Lock.ID] and
	// description, which may be empty. The ID is empty if only the holder's MinHold remains. An error ends the wait.
	Held func(id, description string) error
}

// Lock is an acquired lock. Its methods are safe for concurrent use.
type Lock struct {
	ring          Ring
	key, leaseKey string
	holder        []byte // the value of both keys, which is unique to this Lock
	lease, grace  time.Duration
	keepUntil     time.Time // the end of Request.MinHold
	fence         node.Version
	deadline      atomic.Pointer[time.Time]

	ctx     context.Context
	end     context.CancelCauseFunc
	renewed chan struct{} // closed when renewal has stopped
	unlock  func() error
}

// Acquire waits for a lock, as chord.Client.Lock describes. The callers that share a ring also share queues.
func Acquire(ctx context.Context, ring Ring, queues *Queues, r Request) (*Lock, error) {
	key := r.Key
	l := &Lock{
		ring: quorumRing{ring}, key: key, leaseKey: key + leaseSuffix, holder: []byte(holderPrefix + rand.Text()),
		lease: r.Lease, grace: r.Grace, renewed: make(chan struct{}),
	}
	if r.Description != "" {
		l.holder = append(l.holder, " "+r.Description...)
	}
	if strings.HasSuffix(key, leaseSuffix) { // it would overwrite the lease of another lock
		return nil, fmt.Errorf("lock %q: %w: the key must not end in %q", key, node.ErrInvalid, leaseSuffix)
	}
	until, err := l.contend(ctx, queues, r)
	if err != nil {
		return nil, fmt.Errorf("lock %q: %w", key, err)
	}
	l.ctx, l.end = context.WithCancelCause(context.WithoutCancel(ctx))
	l.unlock = sync.OnceValue(l.stop)
	l.deadline.Store(&until)
	go l.renew(until)
	return l, nil
}

// LeaseDeadline returns when the holder must consider a lease expired, if it sends the write of that lease now.
func LeaseDeadline(lease time.Duration) time.Time {
	return time.Now().Add(lease - min(lease/3, maxLeaseMargin))
}

// contend repeats attempts until it has the lock. It returns when the lease must be considered expired.
func (l *Lock) contend(ctx context.Context, queues *Queues, r Request) (until time.Time, err error) {
	leave, err := queues.enter(ctx, l.key)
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
			id, description := parseHolder(lease.holder)
			if !bytes.Equal(key.holder, lease.holder) {
				id = ""
			}
			if err = ErrHeld; r.Held != nil {
				err = cmp.Or(r.Held(id, description), err)
			}
		default:
			wrote, l.keepUntil = true, time.Now().Add(r.MinHold)
			until, err = l.acquire(ctx, key, lease)
		}
		if err == nil {
			queues.report(l.key, nil)
			return until, nil
		}
		offline := r.FailOffline && errors.Is(err, forced.ErrOffline)
		again := temporary(err) && !offline && (r.GiveUp.IsZero() || time.Now().Before(r.GiveUp))
		if again && ctx.Err() == nil {
			queues.report(l.key, err)
			l.wait(ctx, errors.Is(err, ErrHeld), lease.version, r.GiveUp)
		}
		if again && ctx.Err() == nil {
			continue
		}
		if !errors.Is(err, ctx.Err()) {
			err = clienterr.Combine(ctx.Err(), err)
		}
		if wrote {
			l.keepUntil = time.Time{}
			_ = l.release() // otherwise the lease expires
		}
		return until, err
	}
}

// temporary reports whether a later attempt to acquire or renew a lock may succeed.
func temporary(err error) bool {
	return errors.Is(err, ErrHeld) || clienterr.Unavailable(err) || errors.Is(err, node.ErrUnknown) ||
		errors.Is(err, node.ErrStoreFull) || errors.Is(err, node.ErrClockSkew)
}

// lockKey is the state of one of a lock's keys.
type lockKey struct {
	version node.Version // zero if the key does not exist
	holder  []byte
	ours    bool
}

func parseHolder(value []byte) (id, description string) {
	id, description, _ = strings.Cut(string(value[len(holderPrefix):]), " ")
	return id, description
}

// read returns the state of the lock's key and of its lease key.
func (l *Lock) read(ctx context.Context) (key, lease lockKey, err error) {
	var keys [2]lockKey
	gets := []node.Op{{Kind: node.OpGet, Key: []byte(l.key)}, {Kind: node.OpGet, Key: []byte(l.leaseKey)}}
	for i, a := range rpc.DoAll(ctx, l.ring.Do, gets) {
		switch {
		case a.Err != nil:
			return key, lease, a.Err
		case !a.Result.Found:
		case !bytes.HasPrefix(a.Result.Value, []byte(holderPrefix)):
			return key, lease, fmt.Errorf("%w: the key %q holds a value that is not a lock", node.ErrCondition, gets[i].Key)
		default:
			keys[i] = lockKey{a.Result.Version, a.Result.Value, bytes.Equal(a.Result.Value, l.holder)}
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
		l.fence, err = l.put(writing, l.key, key.version, 0)
	}
	if errors.Is(err, node.ErrCondition) || err == nil && !time.Now().Before(until) {
		err = ErrHeld
	}
	return until, err
}

// extend writes the lease key, unless it has changed. It returns when the new lease must be considered expired.
func (l *Lock) extend(ctx context.Context, lease lockKey) (until time.Time, err error) {
	until = LeaseDeadline(l.lease)
	_, err = l.put(ctx, l.leaseKey, lease.version, max(l.lease+l.grace, time.Until(l.keepUntil)))
	return until, err
}

// put writes one of the lock's keys if it still has the version seen, and returns its new version. The write may use
// the reserve of a full store, because the holder may be the program that frees space.
func (l *Lock) put(ctx context.Context, key string, seen node.Version, ttl time.Duration) (node.Version, error) {
	r, err := l.ring.Do(ctx, ifUnchanged(node.Op{Kind: node.OpPut, Key: []byte(key), Value: l.holder, TTL: ttl, Shrinks: true}, seen))
	return r.Version, err
}

// ifUnchanged makes a write conditional on a version, which is zero for a missing key, and gives it a request ID.
func ifUnchanged(op node.Op, seen node.Version) node.Op {
	op.If, op.Version = node.IfVersion, seen
	if seen.IsZero() {
		op.If = node.IfAbsent
	}
	rand.Read(op.Request[:]) // never fails
	return op
}

// wait pauses between two attempts. If the lock is held, it ends as soon as the lease key is gone. The watch starts at
// the version that the attempt has seen, so it also reports a release that happened before it started.
func (l *Lock) wait(ctx context.Context, held bool, seen node.Version, giveUp time.Time) {
	pause := min(l.lease, maxLockWait)
	if !held {
		pause /= 10
	}
	if !giveUp.IsZero() {
		pause = min(pause, time.Until(giveUp))
	}
	ctx, cancel := context.WithTimeout(ctx, pause)
	defer cancel()
	if held {
		_ = l.ring.Watch(ctx, []byte(l.leaseKey), seen, func(r node.Result) error { // after an error, the pause remains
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
		if pace.Sleep(l.ctx, pause) != nil {
			return
		}
		switch until, err := l.renewOnce(); {
		case err == nil:
			l.deadline.Store(&until)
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
	if until, err = l.extend(l.ctx, lease); errors.Is(err, node.ErrCondition) {
		err = ErrHeld // the next attempt finds out why
	}
	return until, err
}

// Deadline returns when the lock is lost unless it is renewed first. The lease expires in the ring a little later.
func (l *Lock) Deadline() time.Time { return *l.deadline.Load() }

// ID returns a word that is unique to this acquisition.
func (l *Lock) ID() string {
	id, _ := parseHolder(l.holder)
	return id
}

// Fence returns the fencing token, which is newer than the tokens of all earlier holders of the lock.
func (l *Lock) Fence() node.Version { return l.fence }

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

// ReleaseTimeout limits how long the release of a lock may delay its caller.
const ReleaseTimeout = 5 * time.Second

// release deletes the keys that this Lock has written, or lets the lease expire at the end of Request.MinHold. It
// returns ErrDeposed if the lock's key belongs to another holder.
func (l *Lock) release() error {
	ctx, cancel := context.WithTimeout(context.Background(), ReleaseTimeout)
	defer cancel()
	for first, lost := true, error(nil); ; first = false {
		key, lease, err := l.read(ctx)
		if first && err == nil && !key.ours {
			lost = ErrDeposed
		}
		if err == nil && key.ours {
			_, err = l.ring.Do(ctx, ifUnchanged(node.Op{Kind: node.OpDelete, Key: []byte(l.key)}, key.version))
		}
		switch rest := time.Until(l.keepUntil); {
		case err != nil || !lease.ours:
		case rest >= time.Millisecond:
			_, err = l.put(ctx, l.leaseKey, lease.version, rest)
		default:
			_, err = l.ring.Do(ctx, ifUnchanged(node.Op{Kind: node.OpDelete, Key: []byte(l.leaseKey)}, lease.version))
		}
		var changed *node.ConditionError
		if !errors.As(err, &changed) { // a renewal that was still in flight changes the version
			return cmp.Or(err, lost)
		}
	}
}
