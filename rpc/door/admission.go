package door

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/load"
	"github.com/chordkv/chord/node"
)

// maxLag is how long a server that is no longer overloaded may need for the commands in a socket.
const maxLag = 2 * time.Second

// Internal is for Chord's own packages. It is not part of the released API, and neither is its result.
func (r *Run) Internal(contract.InModule) *load.Pipeline { return r.admission }

// ShareAdmission makes the commands count toward a. Call it before the first connection.
func (i serverInternals) ShareAdmission(a *load.Admission) { i.s.admission = a }

// noteOutage keeps a run from lowering the limit, if err shows that it waits for a failover.
func noteOutage(ctx context.Context, err error) {
	if c, ok := ctx.Value(connKey{}).(*conn); ok && isOutage(err) {
		c.admission.NoteOutage()
	}
}

func isOutage(err error) bool {
	return errors.Is(err, node.ErrSilent) || errors.Is(err, node.ErrSuperseded) || errors.Is(err, node.ErrKeysClosed) ||
		errors.Is(err, node.ErrNotSent) || errors.Is(err, node.ErrNotOwner)
}

// blameOverload makes the error of an operation name overload, if the operation has timed out without any effect while
// other clients were waiting for admission. The reply would otherwise blame the ring.
func blameOverload(ctx context.Context, err error) error {
	c, ok := ctx.Value(connKey{}).(*conn)
	timedOut := errors.Is(err, context.DeadlineExceeded) && FailureOf(err) == Unavailable && !isOutage(err)
	if !ok || !timedOut || c.server.admission.Stats().Waiting == 0 {
		return err
	}
	return fmt.Errorf("%w: %w", load.ErrOverloaded, err)
}

// awaitTurn waits until the next command is admitted or refused, and sets the deadline of its run.
//
// A client may give up during the wait, and the server cannot notice that until it sends a reply. The timeout therefore
// starts at most maxSilence after the client's last sign of life, as it does between runs (abandoned.go). A command
// that would have too little time left is refused (load.ForCommand). The refusal then shows whether the client is still
// there, so the rest of its input can wait for any length of time.
func (c *conn) awaitTurn() {
	postponed, awaited := c.admission.Postponed()
	c.throttled = postponed
	if postponed {
		c.delayed = time.Now()
	}
	if postponed && c.admission.Holding() {
		if c.delayed.Before(c.lagEnd) {
			c.admission.Refuse()
			c.renewDeadline(c.delayed)
			return
		}
		c.admission.Held, c.doubted = false, true
	}
	backlog := c.latest.began.Sub(c.delayed) < stallTimeout // the socket may hold commands from before the wait
	c.checkClient(c.latest.needsClient || backlog && awaited)
	if !postponed {
		c.renewDeadline(time.Now())
		return
	}
	if !awaited {
		c.awaitTurnWithoutReply()
		c.renewDeadline(time.Now())
		return
	}
	latest := c.heard
	if !c.abandoned {
		latest = latest.Add(maxSilence)
	}
	c.admission.Wait(load.ForCommand(c.heard, latest.Sub(c.heard), c.server.cfg.Timeout))
	if c.abandoned && c.admission.Refused() {
		// Its next command cannot wait either. If a crowd has disconnected, refusing at full speed would starve the
		// admitted work of the remaining clients. A pause instead would let later writes without a reply expire.
		c.admission.Yield()
	}
	now := time.Now()
	c.renewDeadline(now)
	if now.After(latest) {
		c.startTimeout(latest)
		c.doubted = true
	}
}

// awaitTurnWithoutReply waits until a command that gets no reply is admitted, because a refusal would lose it unnoticed.
//
// The commands behind it wait unseen, and their client may give up. If the connection lags by more than maxSilence,
// the writes that get replies are therefore held until the client has acknowledged a reply. If there is none, the
// first of them is refused. The lag grows during a wait, and shrinks at the same rate otherwise.
func (c *conn) awaitTurnWithoutReply() {
	began := time.Now()
	c.admission.Wait(load.Patience{})
	now := time.Now()
	lag := max(c.lagEnd.Sub(began), 0) + now.Sub(began)
	c.lagEnd = now.Add(min(lag, maxLag))
	if lag > maxSilence {
		c.admission.Held = true
	}
}
