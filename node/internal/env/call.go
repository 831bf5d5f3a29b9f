package env

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/internal/contract/lateness"
	"github.com/chordkv/chord/internal/contract/progress"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// This file wraps RPCs to other servers. It gives each RPC a deadline, and marks a peer that fails to respond as
// suspected. There are two kinds of RPC:
//
// A ring RPC belongs to the Chord protocol. The peer responds from memory without waiting for a third server, and a
// retry is harmless. A ring RPC that times out is therefore good evidence that the peer is down.
//
// A data RPC reads or writes records. Its latency depends on the peer's disk and load, so a timeout alone is not
// evidence that the peer is down.

// CallRing runs f, which makes a ring RPC, and retries it after a timeout. The first attempt's timeout is FirstTimeout,
// the second's is twice that, and the last's is Config.RingTimeout. Only a timeout of the last attempt makes the peer
// suspected, so one lost or delayed message does not mark a server as failed.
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
		if e.Suspected(to) { // a concurrent RPC has meanwhile found the peer to be down
			return e.NotAsked(to)
		}
	}
	return e.Timed(ctx, to, e.Config.RingTimeout, f)
}

// FirstTimeout returns the timeout for the first attempt of a ring RPC. That is the peer's mean round-trip time plus a
// margin of four mean deviations. The margin is at least Config.MinTimeout, because on a very steady network, a small
// delay would otherwise count as a timeout.
//
// The result is at most half of Config.RingTimeout. If MinTimeout exceeds that half, the result is RingTimeout, so that
// CallRing makes only one attempt.
func (e *Env) FirstTimeout(to ring.Ref) time.Duration {
	d := e.Config.RingTimeout / 2 // the default, if no round trip has been measured
	if known := e.RoundTrips.Of(to.Addr); known != 0 {
		d = known.Mean() + max(4*known.Dev(), e.Config.MinTimeout)
	}
	if e.Config.MinTimeout > e.Config.RingTimeout/2 {
		return e.Config.RingTimeout
	}
	return min(d, e.Config.RingTimeout/2)
}

// Timed makes one attempt of a ring RPC with the given timeout, and records the round-trip time if the RPC succeeds. A
// timeout that is shorter than Config.RingTimeout does not make the peer suspected.
func (e *Env) Timed(ctx context.Context, to ring.Ref, timeout time.Duration, f func(ctx context.Context) error) error {
	began := e.Steady()
	err := e.within(ctx, to, timeout, f)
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

// within runs f with a timeout, to which it adds the peer's grace. After a timeout that says nothing about the peer, it
// runs f again.
func (e *Env) within(ctx context.Context, to ring.Ref, timeout time.Duration, f func(ctx context.Context) error) error {
	// Bound: the loop repeats only if this server was paused during the attempt, or if the limited grace has doubled.
	for {
		began, wait := e.Steady(), lateness.Begin(e.Lateness, to.Addr, timeout)
		callCtx, cancel := e.Runtime.WithTimeout(ctx, wait.Timeout)
		err := f(callCtx)
		cancel()
		if !errors.Is(err, context.DeadlineExceeded) || ctx.Err() != nil {
			return err
		}
		if wait.Conclusive(e.Steady().Sub(began)) {
			return err
		}
	}
}

// Call runs f, which makes a data RPC, with the given timeout. The transport may extend the timeout while bytes move.
func (e *Env) Call(ctx context.Context, to ring.Ref, timeout time.Duration, f func(ctx context.Context) error) error {
	callCtx, cancel := e.Runtime.WithTimeout(ctx, timeout)
	defer cancel()
	err := f(progress.Attempt(callCtx, ctx, time.Time{}))
	if err != nil && ctx.Err() != nil {
		return err
	}
	return e.JudgeRecords(to, timeout, err)
}

// judge updates the set of suspected peers from the result of an RPC that had its full timeout. A successful RPC clears
// the suspicion, and an unreachable peer becomes suspected. judge returns err, and adds ErrUnreachable to a timeout.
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

// JudgeRecords is like judge, but for a data RPC. A data RPC can time out because the peer is busy, or because a single
// message was lost. A timeout therefore does not make the peer suspected. Instead, JudgeRecords starts a ring RPC in
// the background, which finds out whether the peer is alive. At most one such check runs at a time.
func (e *Env) JudgeRecords(to ring.Ref, timeout time.Duration, err error) error {
	if !errors.Is(err, context.DeadlineExceeded) {
		return e.judge(to, err)
	}
	if timeout >= e.Config.RingTimeout && e.Context.Err() == nil {
		e.verify(to)
	}
	return errors.Join(kv.ErrUnreachable, err)
}

// verify starts a ring RPC to a peer in the background, unless such a check is already running.
func (e *Env) verify(peer ring.Ref) {
	if !e.verifying.CompareAndSwap(false, true) {
		return
	}
	e.Runtime.Go(func() {
		defer e.verifying.Store(false)
		_, _ = e.Ring.CallNeighbors(e.Context, peer)
	})
}

// deadlines provides contexts that end after Timeout, or up to a sixteenth of Timeout later. RPCs on the data path
// share these contexts, because a timer per RPC would cost as much as the rest of the RPC. Env.Transit adds to Timeout.
type deadlines struct {
	Timeout time.Duration
	current atomic.Pointer[sharedContext]
}

type sharedContext struct {
	context.Context
	until time.Time     // RPCs that start before this time may use the context
	delay time.Duration // what Env.Transit has added
}

// Get returns a shared context. The context also ends when the server stops.
func (d *deadlines) Get(e *Env) context.Context { return d.At(e, e.Steady()) }

// At is like Get for a caller that has just read Env.Steady.
func (d *deadlines) At(e *Env, now time.Time) context.Context {
	c, delay := d.current.Load(), e.Transit.Delay()
	// The current time can precede the creation of the context if the clock was set back.
	usable := c != nil && c.delay == delay && now.Before(c.until) && !now.Before(c.until.Add(-d.Timeout/16))
	if !usable {
		ctx, _ := e.Runtime.WithTimeout(e.Context, d.Timeout+d.Timeout/16+delay) // the timeout releases the context
		c = &sharedContext{progress.Attempt(ctx, e.Context, time.Time{}), now.Add(d.Timeout / 16), delay}
		d.current.Store(c)
	}
	return c.Context
}

// Suspected reports whether the server that hosts a virtual node has recently failed to respond.
func (e *Env) Suspected(ref ring.Ref) bool {
	return e.Suspects.Count.Load() > 0 && e.Suspects.Has(ref.Addr, e.Steady())
}

// NotAsked returns the error for an RPC that is not sent because the peer is suspected.
func (e *Env) NotAsked(to ring.Ref) error {
	return fmt.Errorf("%w: the request was not sent, because %s has failed to respond within the last %v", kv.ErrUnreachable, to.Addr, e.Config.SuspectTime)
}

// SuspectsLast moves the virtual nodes of suspected servers to the end of the list, and otherwise keeps the order.
func (e *Env) SuspectsLast(refs []ring.Ref) []ring.Ref {
	if e.Suspects.Count.Load() == 0 {
		return refs
	}
	return kv.MoveLast(refs, e.Suspected)
}

// ErrNotSoon means that a peer is taking longer than usual to respond. The peer may still be alive.
var ErrNotSoon = errors.New("the peer is taking longer than usual to respond")

// CallSoon is like CallRing, but for a caller that can ask another peer instead. It makes only the first attempt, and
// returns ErrNotSoon if that attempt times out.
func (e *Env) CallSoon(ctx context.Context, to ring.Ref, f func(ctx context.Context) error) error {
	timeout := e.FirstTimeout(to)
	if timeout == e.Config.RingTimeout {
		return e.CallRing(ctx, to, f)
	}
	err := e.Timed(ctx, to, timeout, f)
	if errors.Is(err, context.DeadlineExceeded) {
		// Count the timeout as a sample. If the peer has become slower, no successful RPC may ever show that.
		e.RoundTrips.Observe(to.Addr, timeout)
		err = fmt.Errorf("%w: %w", ErrNotSoon, err)
	}
	return err
}

// Ask is like Call, but for an RPC that returns a result. The timeout is Config.ReplicaTimeout plus the peer's grace.
func Ask[T any](ctx context.Context, e *Env, to ring.Ref, f func(ctx context.Context) (T, error)) (answer T, err error) {
	return AskLonger(ctx, e, to, 0, f)
}

// AskLonger is like Ask, but adds to the timeout.
func AskLonger[T any](ctx context.Context, e *Env, to ring.Ref, extra time.Duration, f func(ctx context.Context) (T, error)) (answer T, err error) {
	err = e.Call(ctx, to, e.Config.ReplicaTimeout+e.Lateness.Grace(to.Addr)+extra, func(ctx context.Context) error {
		answer, err = f(ctx)
		return err
	})
	return answer, FromPeer(to.Addr, err)
}
