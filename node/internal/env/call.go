package env

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// This file has the calls of this process to other processes: each call has a deadline, and a process that does not
// answer is remembered as suspected.

// CallRing runs f, a ring call: the peer answers it without waiting for a third node, and repeating it does no harm.
// The first attempt has the deadline that the peer's round trips suggest, the second twice that, the last RingTimeout:
// one message that is lost or late is no reason to take a peer for dead.
func (e *Env) CallRing(ctx context.Context, to ring.Ref, f func(ctx context.Context) error) error {
	hurried := e.FirstTimeout(to)
	for _, timeout := range [...]time.Duration{hurried, 2 * hurried} {
		if timeout >= e.Config.RingTimeout {
			break
		}
		err := e.Timed(ctx, to, timeout, f)
		if !errors.Is(err, context.DeadlineExceeded) || ctx.Err() != nil {
			return err
		}
		if e.Suspected(to) { // another call to this peer has waited for all of RingTimeout meanwhile
			return e.NotAsked(to)
		}
	}
	return e.Timed(ctx, to, e.Config.RingTimeout, f)
}

// FirstTimeout returns how long the first attempt of a ring call waits for a peer's answer: the mean of its round trips
// plus four deviations, or plus MinTimeout if that is more, because where all answers take equally long a little more
// is nothing unusual. It is at most half of RingTimeout; but if MinTimeout is more than that half, it is all of
// RingTimeout.
func (e *Env) FirstTimeout(to ring.Ref) time.Duration {
	d := e.Config.RingTimeout / 2 // for a peer whose round trips are not known
	if known := e.RoundTrips.Of(to.Addr); known != 0 {
		d = known.Mean() + max(4*known.Dev(), e.Config.MinTimeout)
	}
	if e.Config.MinTimeout > e.Config.RingTimeout/2 {
		return e.Config.RingTimeout
	}
	return min(d, e.Config.RingTimeout/2)
}

// Timed runs f, a ring call to the node to, with a deadline, and notes how long the round trip took.
func (e *Env) Timed(ctx context.Context, to ring.Ref, timeout time.Duration, f func(ctx context.Context) error) error {
	began := e.Steady()
	err := e.within(ctx, timeout, f)
	if err != nil && ctx.Err() != nil {
		return err // the caller has given up, which says nothing about the peer
	}
	if err == nil {
		e.RoundTrips.Observe(to.Addr, e.Steady().Sub(began))
	}
	if errors.Is(err, context.DeadlineExceeded) && timeout < e.Config.RingTimeout {
		return errors.Join(kv.ErrUnreachable, err)
	}
	return e.judge(to, err)
}

// within runs f with a deadline. It runs f again if the call ended long after its deadline: then this process stood
// still, which says nothing about the peer.
func (e *Env) within(ctx context.Context, timeout time.Duration, f func(ctx context.Context) error) error {
	// Bound: the deadline of ctx, or this process has stood still each time around.
	for {
		began := e.Steady()
		callCtx, cancel := e.Runtime.WithTimeout(ctx, timeout)
		err := f(callCtx)
		cancel()
		if !errors.Is(err, context.DeadlineExceeded) || ctx.Err() != nil || e.Steady().Sub(began) < timeout+e.Config.RingTimeout/4 {
			return err
		}
	}
}

// Call runs f, a call about records to the node to, with a deadline.
func (e *Env) Call(ctx context.Context, to ring.Ref, timeout time.Duration, f func(ctx context.Context) error) error {
	callCtx, cancel := e.Runtime.WithTimeout(ctx, timeout)
	defer cancel()
	err := f(callCtx)
	if err != nil && ctx.Err() != nil {
		return err
	}
	return e.JudgeRecords(to, timeout, err)
}

// judge draws the conclusions from the result of a call that had all the time it needs: a peer that did not answer
// becomes suspected.
func (e *Env) judge(to ring.Ref, err error) error {
	if err == nil {
		e.Suspects.Drop(to.Addr)
		return nil
	}
	if errors.Is(err, context.DeadlineExceeded) {
		err = errors.Join(kv.ErrUnreachable, err)
	}
	if errors.Is(err, kv.ErrUnreachable) && kv.Dead(err) && e.Context.Err() == nil {
		e.Ring.Suspect(to, err)
	}
	return err
}

// JudgeRecords is judge for a call about records. How long such a call takes depends on the peer's disk and on its
// other work, and a lost message is not sent again. So a late answer alone makes no peer suspected: a ring call asks
// the peer whether it is there at all.
func (e *Env) JudgeRecords(to ring.Ref, timeout time.Duration, err error) error {
	if !errors.Is(err, context.DeadlineExceeded) {
		return e.judge(to, err)
	}
	if timeout >= e.Config.RingTimeout && e.Context.Err() == nil && e.verifying.CompareAndSwap(false, true) {
		e.Runtime.Go(func() {
			defer e.verifying.Store(false)
			_, _ = e.Ring.CallNeighbors(e.Context, to)
		})
	}
	return errors.Join(kv.ErrUnreachable, err)
}

// deadlines hands out contexts that end after Timeout, or up to a sixteenth later. The calls of the data path share
// these contexts: a timer for each call would cost as much as the rest of the call.
type deadlines struct {
	Timeout time.Duration
	current atomic.Pointer[sharedContext]
}

type sharedContext struct {
	context.Context
	until time.Time // calls that begin before this time may use the context
}

// Get returns a shared context, which also ends when the process stops.
func (d *deadlines) Get(e *Env) context.Context {
	now := e.Steady()
	c := d.current.Load()
	if c == nil || !now.Before(c.until) || now.Before(c.until.Add(-d.Timeout/16)) { // the last: the clock was set back
		ctx, _ := e.Runtime.WithTimeout(e.Context, d.Timeout+d.Timeout/16) // ends by itself
		c = &sharedContext{ctx, now.Add(d.Timeout / 16)}
		d.current.Store(c)
	}
	return c.Context
}

// Suspected reports whether the process that hosts a node failed to answer lately.
func (e *Env) Suspected(ref ring.Ref) bool {
	return e.Suspects.Count.Load() > 0 && e.Suspects.Has(ref.Addr, e.Steady())
}

// NotAsked returns the error of a call that is not made, because the process that it would go to is suspected.
func (e *Env) NotAsked(to ring.Ref) error {
	return fmt.Errorf("%w: the request was not sent, because %s has failed to respond within the last %v", kv.ErrUnreachable, to.Addr, e.Config.SuspectTime)
}

// SuspectsLast returns the nodes in the same order, but those of suspected processes at the end.
func (e *Env) SuspectsLast(refs []ring.Ref) []ring.Ref {
	if e.Suspects.Count.Load() == 0 {
		return refs
	}
	return kv.MoveLast(refs, e.Suspected)
}

// ErrNotSoon is the error of a call to a peer that may be alive, but takes longer than its answers usually do.
var ErrNotSoon = errors.New("the peer is taking longer than usual to respond")

// CallSoon is CallRing for a caller that can ask another peer instead: it makes one attempt, and fails with ErrNotSoon
// if the answer is unusually late.
func (e *Env) CallSoon(ctx context.Context, to ring.Ref, f func(ctx context.Context) error) error {
	timeout := e.FirstTimeout(to)
	if timeout == e.Config.RingTimeout {
		return e.CallRing(ctx, to, f)
	}
	err := e.Timed(ctx, to, timeout, f)
	if errors.Is(err, context.DeadlineExceeded) {
		e.RoundTrips.Observe(to.Addr, timeout) // the peer may have become slower, and no other call would find that out
		err = fmt.Errorf("%w: %w", ErrNotSoon, err)
	}
	return err
}

// Ask is Call, with the deadline ReplicaTimeout, for a call that returns an answer.
func Ask[T any](ctx context.Context, e *Env, to ring.Ref, f func(ctx context.Context) (T, error)) (answer T, err error) {
	err = e.Call(ctx, to, e.Config.ReplicaTimeout, func(ctx context.Context) error {
		answer, err = f(ctx)
		return err
	})
	return answer, err
}
