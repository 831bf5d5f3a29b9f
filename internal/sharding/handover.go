package sharding

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/internal/base/pace"
	"github.com/chordkv/chord/internal/clienterr"
	"github.com/chordkv/chord/internal/lock"
	"github.com/chordkv/chord/node"
)

// A shard's fence key names its holder. A member claims the shard by compare-and-set, but only if the fence is free or
// the holder's lease has ended. A member with an outdated view of the table can therefore claim a free shard for a
// moment, but can never take a shard from a live owner. Every claim and release changes the version of the fence, and
// the ring then refuses the transactions of the previous owner.

const (
	// fencePrefix begins the value of a fence, so that a claim never overwrites other data. The holder's ID follows.
	fencePrefix = "chord shard "
	// A member polls a fence, because it may wait for thousands of shards, and most waits take a few milliseconds. The
	// pause grows from minFencePoll to maxFencePoll.
	minFencePoll = 5 * time.Millisecond
	maxFencePoll = 250 * time.Millisecond
	// maxFenceSteps limits a member's concurrent requests for fences. Thousands at once would time out on a slow ring,
	// and would delay the renewal of the member's lease.
	maxFenceSteps = 128
	// restartInterval is the shortest time between two starts of a shard that stays with its member.
	restartInterval = time.Second
	// successorTimeout is how long the previous owner of a shard holds back requests until the next owner has started.
	successorTimeout = time.Second
)

// fence is the state of a fence key.
type fence struct {
	holder  string // empty if the shard is free
	version node.Version
}

// shardClaim is a member's attempt to hold one shard. One goroutine uses it.
type shardClaim[S any] struct {
	*member[S]
	index int
	key   string
	// replaces is the version on which the latest write of the fence was conditional, or nil if there was no write.
	replaces *node.Version
}

// hold claims a shard and runs it until assigned ends, and then hands the shard over.
func (m *member[S]) hold(assigned context.Context, index int) {
	c := &shardClaim[S]{member: m, index: index, key: m.fenceKey(index)}
	defer m.changed.notify()
	defer m.owned[index].Store(nil)
	for assigned.Err() == nil {
		var token node.Version
		c.poll(assigned, func() (done bool, err error) {
			token, err = c.claim()
			return !token.IsZero(), err
		})
		if assigned.Err() != nil {
			break
		}
		started := time.Now()
		m.own(assigned, &Shard{index: index, fence: token, store: m.store, fenceKey: c.key})
		pace.Pause(assigned, restartInterval-time.Since(started), nil)
	}
	if c.replaces != nil {
		c.poll(m.ctx, c.release)
	}
	if m.owned[index].Load() != nil {
		// Until the next owner knows of the assignment, it would redirect requests back to this member.
		ctx, cancel := context.WithTimeout(m.ctx, successorTimeout)
		defer cancel()
		c.poll(ctx, func() (bool, error) { return c.succeeded(ctx) })
	}
}

// poll repeats step until it is done or ctx ends. A permanent error ends the membership, and therefore ctx.
func (c *shardClaim[S]) poll(ctx context.Context, step func() (done bool, err error)) {
	for pause := minFencePoll; ctx.Err() == nil; pause = min(pause*3/2, maxFencePoll) {
		select {
		case c.fenceSteps <- struct{}{}:
		case <-ctx.Done():
			return
		}
		done, err := step()
		<-c.fenceSteps
		c.lastAttempt.Store(&err)
		if permanent(err) {
			c.end(err)
		}
		if done && err == nil {
			return
		}
		pace.Pause(ctx, pause, nil)
	}
}

// claim tries to write the member's ID to the fence. It returns the new version, or zero if it has not succeeded.
func (c *shardClaim[S]) claim() (token node.Version, err error) {
	f, err := c.read(c.ctx)
	if err != nil {
		return token, err
	}
	if f.holder != "" && f.holder != c.id {
		// A holder that is missing from the view may have joined a moment ago. Only its lease can tell.
		if c.view.Load().Index(f.holder) >= 0 || !c.hasEnded(f.holder) {
			return token, nil
		}
	}
	c.replaces = &f.version
	_, token, err = c.store.Do(c.ctx, ifVersion(put(c.key, []byte(fencePrefix+c.id)), f.version))
	return token, err
}

// release tries to free the fence. A claim with an unknown outcome could still take effect, and would leave the shard
// with a live holder that never releases it. release therefore also overwrites the version that the claim expects.
func (c *shardClaim[S]) release() (done bool, err error) {
	f, err := c.read(c.ctx)
	if err == nil && (f.holder == c.id || f.version == *c.replaces) {
		_, _, err = c.store.Do(c.ctx, ifVersion(put(c.key, []byte(fencePrefix)), f.version))
	}
	return err == nil, err
}

// succeeded reports whether another member has claimed the released shard, or no other member is going to.
func (c *shardClaim[S]) succeeded(ctx context.Context) (bool, error) {
	if next := c.view.Load().addrs[c.index]; next == "" || next == c.addr {
		return true, nil
	}
	f, err := c.read(ctx)
	return f.holder != "", err
}

func (c *shardClaim[S]) read(ctx context.Context) (f fence, err error) {
	value, version, err := c.store.Do(ctx, get(c.key))
	f.version = version
	if errors.Is(err, clienterr.ErrNotFound) {
		return f, nil
	}
	if err != nil {
		return f, err
	}
	holder, ok := strings.CutPrefix(string(value), fencePrefix)
	if !ok {
		return f, &unusableKey{c.key, errors.New("its value is not the fence of a shard")}
	}
	f.holder = holder
	return f, nil
}

// own admits calls of Do and calls run, until the shard has to stop. It returns when the calls and run have finished,
// or have had one lease to do so.
func (m *member[S]) own(assigned context.Context, s *Shard) {
	ctx, end := context.WithCancelCause(m.ctx)
	defer end(errOwnershipEnded)
	open, drain := context.WithCancel(assigned)
	defer drain()
	s.open = open
	s.abort = func(cause error) {
		drain()
		end(cause)
	}
	handle := m.handle(s)
	m.owned[s.index].Store(&ownership[S]{s, handle})
	m.changed.notify()

	returned, finished := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(returned)
		defer drain()
		m.run(ctx, handle)
	}()
	<-open.Done()
	go func() {
		defer close(finished)
		s.calls.Lock() // never unlocked, because a Shard does not start twice
		end(context.Cause(m.ctx))
		<-returned
	}()
	select {
	case <-finished:
	case <-time.After(m.lease):
	}
}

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
