package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/contract/retry"
	"github.com/chordkv/chord/internal/dataformat"
	"github.com/chordkv/chord/internal/load"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc/internal/link"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// maxRedirects limits how often an operation follows a redirect without a backoff. While the ring changes, two virtual
// nodes may each name the other as the owner.
const maxRedirects = 4

// maxSearches limits the operations that look for a responsive server at once. If thousands of attempts time out under
// overload, their Hellos would add to it.
const maxSearches = 64

// electionWait is the time that an attempt must have left to wait for an election. The server waits for a second. If
// the client gave up first, it would take the server for dead, and would not know the outcome of a write.
const electionWait = 1500 * time.Millisecond

// attempts holds an operation and the state of its retries.
type attempts struct {
	c        *Client
	op       node.Op
	copied   bool    // see copyOp
	id       ring.ID // the key's ring position; zero if the ring's placement is unknown
	start    time.Time
	deadline time.Time

	failures   retry.Attempts
	report     OpError   // returned if the operation fails
	home       *server   // the server for the next attempt in a ring that works offline; see home.go
	hint       string    // address of the server for the next attempt, usually the owner that a redirect named
	redirects  int       // redirects followed so far
	electing   bool      // the cached owner has reported an election
	refused    bool      // the last attempt was refused for load, and no earlier one may have taken effect
	retries    int       // backoffs so far, which determine the length of the next
	quorumLost time.Time // when an attempt first found the key unavailable

	// A round ends when every known server has failed once.
	tried           []string // servers that have failed in this round
	fresh           bool     // the next server has not been tried in this round, so a short backoff is enough
	reached         bool     // in this round, some server has responded or may have received the operation
	unreachedRounds int      // consecutive rounds in which no server was reached
}

// postponeKey marks a context in which an operation does not wait for an unavailable key. DoAll sets it, and executes
// such operations again after all others.
type postponeKey struct{}

// waitsForQuorum reports whether to retry although the key is unavailable; see ClientConfig.WaitClosed. It extends the
// deadline if the wait does not count toward the timeout.
//
// A write that may have taken effect is never postponed. DoAll would send it again with a new request ID, so it could
// be applied twice.
func (a *attempts) waitsForQuorum(ctx context.Context) bool {
	patience := a.c.cfg.WaitClosed
	if patience < 0 && a.mayWorkOffline(ctx) {
		patience = 0
	}
	if patience >= 0 && !a.op.Retry && ctx.Value(postponeKey{}) != nil {
		a.report.postponed = true
		return false
	}
	if patience <= 0 {
		return patience == 0
	}
	now := time.Now()
	if a.quorumLost.IsZero() {
		a.quorumLost = now
	}
	a.resetDeadline(ctx, now)
	return now.Sub(a.quorumLost) < patience
}

// resetDeadline sets the deadline to ClientConfig.Timeout from now, or to the deadline of ctx if that is earlier.
func (a *attempts) resetDeadline(ctx context.Context, now time.Time) {
	a.deadline = now.Add(a.c.cfg.Timeout)
	if d, ok := ctx.Deadline(); ok && d.Before(a.deadline) {
		a.deadline = d
	}
}

// run makes attempts until one succeeds, or until a retry would be unsafe or useless.
func (a *attempts) run(ctx context.Context) (node.Result, error) {
	a.c.budget.request()
	for {
		if a.c.home.enabled.Load() {
			a.chooseHome(ctx)
		}
		now := time.Now()
		if a.report.Attempts > 0 {
			a.failures.Prepare(&a.op, node.Elapsed(a.start, now), NewRequestID)
		}
		s, entry, result, err := a.attemptInTurn(ctx, now)
		if err == nil && !result.Offline {
			return result, nil
		}
		a.report.attempt(s.addr)
		if err == nil {
			return a.acceptOffline(ctx, s, result)
		}
		if err == wire.ErrOverloaded && a.report.Attempts == 1 { // from awaitTurn; a crowd's refusals must be cheap
			return node.Result{}, a.failed(err, true)
		}
		outcome, remedy := diagnose(a.op.Kind, err)
		final := a.fail(err, outcome)
		if a.home != nil {
			remedy = a.remedyAtHome(ctx, remedy, err)
		}
		if remedy == tryWithQuorum && entry != nil { // the other servers may have elected another owner
			a.c.table.forget(entry)
		}
		// A stalled server may resume, and another ring may prove to be the replacement of the client's ring.
		if !errors.Is(err, wire.ErrNotSent) || errors.Is(err, link.ErrStalled) || errors.Is(err, wire.ErrWrongCluster) {
			a.reached = true
		}

		switch {
		case ctx.Err() != nil:
			return node.Result{}, a.failed(err, true)
		case a.c.ctx.Err() != nil:
			return node.Result{}, a.failed(fmt.Errorf("%w: %w", wire.ErrClosed, err), false)
		case final || remedy == giveUp || a.c.neverSupported(err):
			return node.Result{}, a.failed(err, false)
		case remedy == tryLater || !repeatable(a.op, outcome):
			return node.Result{}, a.failed(err, true)
		}

		switch remedy {
		case tryHint:
			redirected := a.follow(entry, err)
			if redirected {
				continue
			}
		case tryAgain:
			// The next attempts wait at the server, so that the operation runs as soon as the election ends.
			if entry != nil && !a.electing && outcome == NotApplied && errors.Is(err, node.ErrSuperseded) {
				a.electing = true
				continue
			}
		case tryWithQuorum:
			waits := a.waitsForQuorum(ctx)
			if !waits {
				return node.Result{}, a.failed(err, true)
			}

			a.hint = a.alternativeTo(ctx, s)
		case tryElsewhere:
			more := a.skipServer(s)
			if !more {
				return node.Result{}, a.failed(err, true)
			}
			if a.fresh && a.home == nil && time.Since(now) >= a.c.cfg.AttemptTimeout/2 {
				a.hint = a.responsive(ctx)
			}
		}
		if stop := a.wait(ctx, err); stop != nil {
			return node.Result{}, a.failed(stop, !errors.Is(stop, wire.ErrClosed))
		}
	}
}

// neverSupported reports whether err rejects a transaction because of the ring's key placement, which never changes.
// node.ErrApart can also come from a server of an older release, and that cause disappears once the server is upgraded.
func (c *Client) neverSupported(err error) bool {
	hello := c.hello.Load()
	return hello != nil && hello.Placement == ring.BySHA256 && errors.Is(err, node.ErrApart)
}

// fail records a failed attempt and its outcome. It reports whether another attempt cannot help.
func (a *attempts) fail(err error, outcome Outcome) (final bool) {
	if outcome == OutcomeUnknown && !errors.Is(err, node.ErrUnknown) {
		err = fmt.Errorf("%w: %w", node.ErrUnknown, err)
	}
	final = a.failures.Fail(&a.op, err)
	a.report.Outcome = outcome
	if a.failures.Unknown() {
		a.report.Outcome = OutcomeUnknown
	}
	return final
}

// target chooses the server for the next attempt. In order of preference, that is the home peer, the server in this
// program, the server in a.hint, the cached owner of the key, or any server. The cache entry is returned only for the
// cached owner. The operation is then marked as direct, so that the server does not forward it.
func (a *attempts) target() (s *server, entry *ownedArc) {
	if a.home != nil {
		return a.home, nil
	}
	if here := a.c.cfg.Here; here != nil {
		s = a.c.servers.get(here.Addr)
		if a.worthTrying(s) {
			return s, nil
		}
	}
	if a.hint != "" {
		s = a.c.servers.learn(a.hint)
		a.hint = ""
		if a.worthTrying(s) {
			// The operation is not marked as direct, so the server forwards it if the hint is wrong. The response then also
			// names the owner's key range, which the client caches.
			return s, nil
		}
	}
	entry = a.c.table.lookup(a.id)
	if entry != nil {
		s = a.c.servers.learn(entry.owner.Addr)
		if a.worthTrying(s) {
			return s, entry
		}
	}
	return a.c.servers.pick(a.tried), nil
}

func (a *attempts) worthTrying(s *server) bool {
	return s != nil && !s.coolingDown(time.Now()) && !slices.Contains(a.tried, s.addr)
}

// attempt sends the operation once, and caches the owner that the response names. A write that cannot be retried gets
// the operation's whole remaining time.
func (a *attempts) attempt(ctx context.Context, s *server, entry *ownedArc, now time.Time) (node.Result, error) {
	deadline := a.deadline
	if repeatable(a.op, OutcomeUnknown) {
		if d := now.Add(a.c.cfg.AttemptTimeout + dataformat.TransferTime(len(a.op.Value))); d.Before(deadline) {
			deadline = d
		}
	}
	if !a.op.Reads() {
		t, err := a.c.ringTime(ctx, s, now, deadline)
		if err != nil {
			return node.Result{}, fmt.Errorf("%w: ask for the ring's time: %w", wire.ErrNotSent, err)
		}
		if a.op.Retry && a.report.Attempts == 0 {
			now = a.start // the caller measured op.Age before the handshake, which may have been slow
		}
		// The write carries the operation's deadline, not the attempt's. A slow write can then still finish, and the
		// next attempt finds its result.
		t.Stamp(&a.op, now, a.deadline)
	}
	a.copyOp()
	awaitElection := a.electing && time.Until(deadline) >= electionWait
	result, err := a.c.send(ctx, s, a.op, entry != nil, awaitElection, deadline, a.deadline)
	switch {
	case errors.Is(err, node.ErrOverdue): // the deadline had not passed here, so the cached ring time may be wrong
		a.c.clock.reading.Store(nil)
		return node.Result{}, err
	case err != nil:
		return node.Result{}, err
	case entry != nil:
		result.Owner, result.Arc = entry.owner, entry.arc
	case result.Owner.Addr != "" && result.Owner.ID == result.Arc.Through && result.Arc.Contains(a.id):
		a.c.servers.learn(result.Owner.Addr)
		a.c.table.learn(result.Owner, result.Arc)
	case a.op.Kind == node.OpGet && a.home == nil && s.here == nil && !result.Offline && !a.id.IsZero():
		a.c.noteNearRead(a.id, len(result.Value))
	}
	return result, nil
}

// copyOp replaces the caller's key and value with copies, because the batcher may still read them after the caller has
// stopped waiting. An earlier copy would fill the heap of a program whose operations wait for admission.
func (a *attempts) copyOp() {
	if a.copied {
		return
	}
	n := len(a.op.Key)
	both := append(append(make([]byte, 0, n+len(a.op.Value)), a.op.Key...), a.op.Value...)
	a.op.Key, a.op.Value, a.copied = both[:n:n], both[n:], true
}

// follow handles a redirect: it drops the stale cache entry, and targets the server that the NotOwnerError names. It
// reports whether to retry immediately. If not, the ring is changing, and the retry needs a backoff.
func (a *attempts) follow(entry *ownedArc, err error) bool {
	if entry != nil {
		a.c.table.forget(entry)
	}
	var notOwner *node.NotOwnerError
	if a.redirects == maxRedirects || !errors.As(err, &notOwner) {
		return false
	}
	a.redirects++
	a.hint = notOwner.Hint.Addr
	return a.hint != "" || entry != nil // without a hint, any server will find the owner
}

// alternativeTo chooses the server for the next attempt after s has reported that the key has no quorum. Another server
// may know better, because s may be isolated from the majority. The other server must respond to a Hello first: if it
// is one of the missing replicas and hangs, sending it a write would turn a definite failure into an unknown outcome.
func (a *attempts) alternativeTo(ctx context.Context, s *server) (addr string) {
	other := a.c.servers.pick([]string{s.addr})
	if a.c.cfg.Here != nil || a.home != nil || other == s || !a.worthTrying(other) {
		return s.addr
	}
	ctx, cancel := context.WithTimeout(ctx, min(a.c.cfg.AttemptTimeout, time.Until(a.deadline))/2)
	defer cancel()
	if _, err := a.c.askHello(ctx, other.addr); err != nil {
		return s.addr
	}
	return other.addr
}

// responsive returns a server that answers a Hello, or "". It follows an attempt at a silent server, because the
// operation has no time for many of those.
func (a *attempts) responsive(ctx context.Context, preferred ...string) (addr string) {
	searches := a.c.searches.Add(1)
	defer a.c.searches.Add(-1)
	if searches > maxSearches {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, time.Until(a.deadline)*3/4)
	defer cancel()
	for _, g := range a.c.firstResponder(ctx, a.tried, preferred...) {
		if g.err == nil {
			return g.addr
		}
	}
	return ""
}

// skipServer excludes a server for the rest of this round, and starts a new round if no server is left. It reports
// false after enterRounds consecutive rounds in which no server was reached.
func (a *attempts) skipServer(s *server) bool {
	a.tried = append(a.tried, s.addr)
	next := a.c.servers.pick(a.tried)
	a.fresh = !slices.Contains(a.tried, next.addr)
	if a.fresh {
		return true
	}
	a.unreachedRounds++
	if a.reached {
		a.unreachedRounds = 0
	}
	a.tried = a.tried[:0]
	a.reached = false
	return a.unreachedRounds < enterRounds
}

// wait backs off until the retry budget allows a retry. It returns an error if the operation must give up instead.
func (a *attempts) wait(ctx context.Context, cause error) error {
	for {
		n := a.retries
		if a.fresh {
			n = 0
			a.fresh = false
		} else {
			a.retries++
		}
		d := backoff(a.c.cfg.BackoffMin, a.c.cfg.BackoffMax, n)
		if time.Until(a.deadline) <= d {
			return fmt.Errorf("%w; the last attempt failed with: %w", context.DeadlineExceeded, cause)
		}
		if err := a.c.pause(ctx, d); err != nil {
			return fmt.Errorf("%w: %w", err, cause)
		}
		a.refused = errors.Is(cause, load.ErrOverloaded) && !a.failures.Unknown()
		if a.refused && !a.retriesRefusal() {
			return cause
		}
		allowed := a.c.budget.take(time.Now(), a.refused)
		if allowed {
			return nil
		}
		cause = outOfBudget(cause)
	}
}

// ErrRetryBudget means that an operation was not retried because too many of the client's operations were failing.
var ErrRetryBudget = errors.New("retry budget exhausted")

func outOfBudget(cause error) error {
	if errors.Is(cause, ErrRetryBudget) {
		return cause
	}
	return fmt.Errorf("%w: %w", ErrRetryBudget, cause)
}

// failed returns the operation's *OpError.
func (a *attempts) failed(err error, retryable bool) error {
	e := a.report
	e.Op = fmt.Sprintf("%v %s", a.op.Kind, quoteKey(a.op.Key))
	e.Write = a.op.Kind != node.OpGet
	e.Elapsed = time.Since(a.start)
	e.Retryable, e.Err = retryable, err
	return &e
}

// neverSent returns the error for an operation that was not sent because no server responded to a Hello.
func (a *attempts) neverSent(err error) error {
	var hello *OpError
	if errors.As(err, &hello) {
		a.report.Attempted, a.report.Attempts = hello.Attempted, hello.Attempts
		return a.failed(hello.Err, hello.Retryable)
	}
	return a.failed(err, true)
}

const maxShownKey = 64 // bytes of a key in an error text

func quoteKey(key []byte) string {
	if len(key) > maxShownKey {
		return fmt.Sprintf("%q...", key[:maxShownKey])
	}
	return fmt.Sprintf("%q", key)
}
