package client

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/internal/contract/lateness"
	"github.com/chordkv/chord/internal/load"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// An attempt's timeout runs while it waits in a connection, so a client sends each server only what that server answers
// in time. Further operations wait in the client, where they cost the server nothing and have a certain outcome.

// tolerance covers a long link and the queueing that a server tolerates, so the server decides how clients share it.
const tolerance = 600 * time.Millisecond

// newAdmission returns the admission for the attempts at one server. However long the link is, one DoAll fits,
// unless the server refuses operations or this program sends too much.
func newAdmission() load.Client {
	a := new(load.Admission)
	a.SetFloor(maxInFlight * load.Program)
	return a.NewClient(tolerance)
}

// cost counts reads like writes, because each operation takes a goroutine, and a read can return a large value.
func (a *attempts) cost() load.Cost { return load.Program + load.Bytes(len(a.op.Value)/2) }

// attemptsPerProcessor limits the attempts of a program that runs late. Each response makes a goroutine runnable, and
// Go serves the network only after those. More attempts would therefore just make responses wait until they time out.
const attemptsPerProcessor = 1024

// attemptsInFlight counts the admitted attempts of all clients in this program, because they share its processors.
var attemptsInFlight atomic.Int64

// operationsInTurn also counts the operations that wait for admission, or for their refusal.
var operationsInTurn atomic.Int64

// crowded reports whether this program has more attempts in flight than it has CPU time for.
func (c *Client) crowded() bool {
	n := attemptsInFlight.Load()
	return n > attemptsPerProcessor && c.lateness.Grace("") > 0 && n > attemptsPerProcessor*int64(runtime.GOMAXPROCS(0))
}

// sendsTooMuch reports whether this program has too many attempts like this one in flight.
func (a *attempts) sendsTooMuch(s *server) bool {
	return a.c.crowded() || programValues.excessive(&s.values, a.bytesTo(s))
}

// bytesTo returns the size of the value, unless it crosses no network on its way to s.
func (a *attempts) bytesTo(s *server) int {
	if s.here != nil {
		return 0
	}
	return len(a.op.Value)
}

// lazyLateness begins to measure when it is first asked. Most clients never have a crowd, and a server contains several,
// whose timers would keep waking it.
type lazyLateness struct {
	lateness.Unmeasured
	signal func() *load.Lateness
}

// Grace implements lateness.Signal.
func (l lazyLateness) Grace(string) time.Duration { return l.signal().Grace("") }

// crowdLateness is the signal for a client's connections. It gives grace only while more than one DoAll is in progress,
// because grace delays the failover from a server that hangs. Waiting operations count too: a late program keeps few
// attempts in flight, and those would all time out in the first moment without grace.
type crowdLateness struct{ lateness.Signal }

// Grace implements lateness.Signal.
func (l crowdLateness) Grace(peer string) time.Duration {
	if operationsInTurn.Load() <= maxInFlight {
		return 0
	}
	return l.Signal.Grace(peer)
}

// attemptInTurn chooses a server, waits for admission, and makes an attempt.
func (a *attempts) attemptInTurn(ctx context.Context, now time.Time) (s *server, entry *ownedArc, result node.Result, err error) {
	s, entry = a.target()
	// Client.writes has admitted a bulk write. A write with an unknown outcome passes the queue too, because a refusal
	// would leave its outcome unknown. The retry budget limits such writes.
	if a.c.isBulkWrite(ctx, &a.op) || a.op.Retry && a.report.Attempts > 0 {
		result, err = a.attempt(ctx, s, entry, now)
		return s, entry, result, err
	}
	operationsInTurn.Add(1)
	defer operationsInTurn.Add(-1)
	patience := load.ForOperation(now, a.deadline.Sub(now))
	if a.refused { // A second wait must not use up the time that the first one has kept for a stall.
		patience = a.patience()
	}
	ticket, waited, err := a.awaitTurn(ctx, s, patience)
	if waited && err == nil && entry == nil && a.report.Attempts == 0 {
		// Earlier operations have probably found the owner meanwhile, and a direct call costs the ring much less.
		if owner, cached := a.target(); owner == s {
			entry = cached
		} else if cached != nil {
			ticket.Cancel()
			s, entry = owner, cached
			ticket, _, err = a.awaitTurn(ctx, s, patience)
		}
	}
	if err != nil {
		return s, entry, node.Result{}, err
	}
	if waited {
		now = time.Now()
	}
	if a.tooLateToWrite(s) {
		ticket.Cancel()
		a.delayRefusal(ctx)
		return s, entry, node.Result{}, wire.ErrOverloaded
	}
	programValues.begin(&s.values, a.bytesTo(s))
	attemptsInFlight.Add(1)
	result, err = a.attempt(ctx, s, entry, now)
	programValues.end(&s.values, a.bytesTo(s), now, err)
	if errors.Is(err, load.ErrOverloaded) || a.sendsTooMuch(s) {
		s.admission.Throttle(ticket.Room())
	}
	attemptsInFlight.Add(-1)
	ticket.Release()
	return s, entry, result, err
}

// awaitTurn waits for admission to a server, and refuses an operation whose turn comes too late.
//
// It refuses the operation only when that turn comes, or at the deadline. If each of a crowd's operations had a timer
// for that, thousands would become runnable together, and would delay the responses to the admitted ones.
func (a *attempts) awaitTurn(ctx context.Context, s *server, patience load.Patience) (ticket load.Ticket, waited bool, err error) {
	if a.sendsTooMuch(s) {
		s.admission.Throttle(0)
	}
	cost, failures := a.cost(), s.failures.Load()
	ticket, immediate := s.admission.TryAcquire(cost)
	if immediate && !a.refused { // after a refusal, the operation has already waited at the server
		return ticket, false, nil
	}
	if !immediate {
		s.admission.Forecast(patience)
		ticket, err = s.admission.Await(ctx, cost, cost, load.Until(a.deadline))
	}
	switch {
	case s.failures.Load() > failures:
		err = wire.Unreachable(s.addr, "earlier operations have failed", false)
		if !time.Now().Before(a.deadline) { // the queue has left no time for another server
			err = fmt.Errorf("%w: %w", wire.ErrOverloaded, err)
		}
	case errors.Is(err, load.ErrOverloaded), err == nil && ticket.CancelIfTooLate(patience):
		err = wire.ErrOverloaded
	case errors.Is(err, context.DeadlineExceeded):
		err = fmt.Errorf("%w: %w: %w", wire.ErrNotSent, wire.ErrOverloaded, err)
	case err != nil:
		err = fmt.Errorf("%w: %w", wire.ErrNotSent, err)
	}
	if err != nil {
		ticket.Cancel()
	}
	return ticket, true, err
}

// tooLateToWrite reports whether this program runs so late that it would not see the response to a write in time. A
// refusal is better than an unknown outcome. It applies only to a crowd.
func (a *attempts) tooLateToWrite(s *server) bool {
	if a.op.Reads() {
		return false
	}
	grace := crowdLateness{a.c.lateness}.Grace("")
	if attemptsInFlight.Load() <= maxInFlight { // to require time for the worst case would leave the servers idle
		return load.TooLateInBurst(a.patience(), grace)
	}
	return s.admission.TooLateToWrite(a.patience(), grace)
}

// refusing has an element for each of this program's operations that is about to return from delayRefusal.
var refusing = make(chan struct{}, 64)

// delayRefusal waits for half of the operation's timeout. A crowd that loops would otherwise spend all its CPU time on
// refusals, and would stay late.
//
// Writes that were refused together return together, so thousands would become runnable again and again, and the
// responses to the admitted ones would wait behind them. Only a few therefore return in each pass of Go's run queue,
// unless they have reached their deadline.
func (a *attempts) delayRefusal(ctx context.Context) {
	if err := a.c.pause(ctx, time.Until(a.start.Add(a.deadline.Sub(a.start)/2))); err != nil {
		return
	}
	expired := time.NewTimer(time.Until(a.deadline))
	defer expired.Stop()
	select {
	case refusing <- struct{}{}:
		runtime.Gosched()
		<-refusing
	case <-expired.C:
	case <-ctx.Done():
	case <-a.c.ctx.Done():
	}
}

// retriesRefusal reports whether an operation has enough time for another attempt at an overloaded server.
func (a *attempts) retriesRefusal() bool {
	return time.Until(a.deadline) > load.RetryTime(a.timeout(), a.c.cfg.AttemptTimeout)
}

// patience returns the Patience of the whole operation.
func (a *attempts) patience() load.Patience {
	return load.ForOperation(a.deadline.Add(-a.timeout()), a.timeout())
}

// timeout returns the time that the operation has had until its deadline, apart from any wait for a quorum.
func (a *attempts) timeout() time.Duration { return min(a.deadline.Sub(a.start), a.c.cfg.Timeout) }
