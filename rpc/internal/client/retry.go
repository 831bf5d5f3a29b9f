package client

import (
	"context"
	"errors"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/internal/load"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/access"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// remedy is how the client should react to a failed attempt.
type remedy uint8

const (
	giveUp        remedy = iota // the error is permanent
	tryLater                    // a retry may succeed, but not within the timeout of one operation
	tryAgain                    // retry after a backoff, at any server
	tryElsewhere                // retry at another server
	tryHint                     // the server is not the owner, and may have named the owner
	tryWithQuorum               // the key is unavailable until one of its missing replicas returns
)

// diagnose classifies the error of a failed attempt. It returns whether the operation may have been applied, and how to
// react.
func diagnose(kind node.Kind, err error) (Outcome, remedy) {
	outcome := NotApplied
	if kind != node.OpGet && wire.MaybeApplied(err) && !nothingApplied(err) {
		outcome = OutcomeUnknown
	}
	switch {
	case demandsTLS(err): // the client's ring has answered a Hello in plaintext, so this is probably another ring
		return outcome, tryElsewhere
	case errors.Is(err, wire.ErrClosed), errors.Is(err, node.ErrForgotten), errors.Is(err, access.ErrLogin), errors.Is(err, access.ErrDenied):
		return outcome, giveUp
	case errors.Is(err, load.ErrOverloaded): // another server would only forward the operation
		return outcome, tryAgain
	case errors.Is(err, wire.ErrNotSent), errors.Is(err, access.ErrCrowded):
		return outcome, tryElsewhere
	case errors.Is(err, node.ErrUnknown):
		return outcome, tryAgain
	case errors.Is(err, node.ErrKeysClosed):
		return outcome, tryWithQuorum
	case errors.Is(err, node.ErrNotOwner):
		return outcome, tryHint
	case errors.Is(err, node.ErrInvalid), errors.Is(err, node.ErrCondition):
		return outcome, giveUp
	case errors.Is(err, node.ErrStoreFull), errors.Is(err, node.ErrClockSkew), errors.Is(err, node.ErrMinority):
		return outcome, tryLater
	case deadServer(err):
		return outcome, tryElsewhere
	}
	return outcome, tryAgain
}

// nothingApplied reports whether err is a server's response that rejects an operation before any of it was applied.
//
// wire.MaybeApplied must be cautious about these errors, because it also serves RPCs between servers. A client knows
// more: node.Process.Do adds ErrUnknown to any error after which the write may have been applied.
func nothingApplied(err error) bool {
	var remote *wire.RemoteError
	return errors.As(err, &remote) && !errors.Is(err, node.ErrUnknown) &&
		(errors.Is(err, node.ErrStoreFull) || errors.Is(err, node.ErrClockSkew) || errors.Is(err, node.ErrConsistency) || errors.Is(err, node.ErrUnreachable))
}

// repeatable reports whether an operation may be sent again after an attempt with the given outcome. A read may always
// be retried. A write may be retried if it was not applied, or if it has a request ID by which the owner recognizes the
// retry.
func repeatable(op node.Op, outcome Outcome) bool {
	return op.Kind == node.OpGet || outcome == NotApplied || op.Request != node.RequestID{}
}

// retryBudget is a token bucket in which each retry costs one token. It starts full, so that a client can retry even
// its first request. All amounts are in thousandths of a token.
type retryBudget struct {
	earned atomic.Int64 // earned by requests since the last take; atomic, so that requests need no lock
	ratio  int64        // earned per request
	floor  float64      // earned per second
	burst  int64        // capacity of the bucket

	mu     sync.Mutex
	tokens int64     // current balance
	last   time.Time // when floor was last credited
}

func newRetryBudget(cfg ClientConfig, now time.Time) *retryBudget {
	return &retryBudget{
		ratio: int64(math.Round(cfg.RetryRatio * 1000)), floor: cfg.RetryFloor * 1000, burst: int64(cfg.RetryBurst) * 1000,
		tokens: int64(cfg.RetryBurst) * 1000, last: now,
	}
}

// request credits the budget for a new request.
func (b *retryBudget) request() {
	if b.earned.Load() < b.burst {
		b.earned.Add(b.ratio)
	}
}

// take spends one token on a retry. It reports false if the budget is exhausted. Operations that a server has refused
// get only the upper half of the bucket, because under overload they would leave nothing for any other retry.
func (b *retryBudget) take(now time.Time, refused bool) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.tokens += b.earned.Swap(0)
	if paid := int64(now.Sub(b.last).Seconds() * b.floor); paid > 0 {
		b.tokens += paid
		b.last = now
	}
	b.tokens = min(b.tokens, b.burst)
	if b.tokens < 1000 || refused && b.tokens <= b.burst/2 {
		return false
	}
	b.tokens -= 1000
	return true
}

// backoff returns a random delay before retry number n, counted from 0. It uses "full jitter": the delay is uniform
// between zero and a bound that doubles from lo up to hi. That spreads out clients that failed at the same moment.
func backoff(lo, hi time.Duration, n int) time.Duration {
	bound := hi
	if n < 32 && lo<<n < hi && lo<<n > 0 {
		bound = lo << n
	}
	return time.Duration(random.Int64N(int64(bound))) + 1
}

// Pause waits for d. If ctx ends first, Pause returns its cause.
func Pause(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
