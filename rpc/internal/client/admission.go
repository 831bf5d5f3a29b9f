package client

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/chordkv/chord/internal/load"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// An attempt's timeout runs while it waits in a connection, so a client sends each server only what that server answers
// in time. Further operations wait in the client, where they cost the server nothing and have a certain outcome.

// tolerance covers a long link and the queueing that a server tolerates, so the server decides how clients share it.
const tolerance = 600 * time.Millisecond

// newAdmission returns the admission for the attempts at one server. However long the link is, one DoAll fits.
func newAdmission() load.Client {
	a := new(load.Admission)
	a.SetFloor(maxInFlight * load.Program)
	return a.NewClient(tolerance)
}

// cost counts reads like writes, because each operation takes a goroutine, and a read can return a large value.
func (a *attempts) cost() load.Cost { return load.Program + load.Bytes(len(a.op.Value)/2) }

// attemptInTurn is attempt, after a wait for admission.
func (a *attempts) attemptInTurn(ctx context.Context, s *server, entry *ownedArc, now time.Time) (node.Result, error) {
	if a.c.isBulkWrite(ctx, &a.op) { // Client.writes has admitted it
		return a.attempt(ctx, s, entry, now)
	}
	ticket, ok := s.admission.TryAcquire(a.cost())
	if !ok {
		var err error
		if ticket, err = a.awaitTurn(ctx, s, now); err != nil {
			return node.Result{}, err
		}
		now = time.Now()
	}
	result, err := a.attempt(ctx, s, entry, now)
	ticket.Release()
	return result, err
}

// awaitTurn waits for half of the operation's remaining time at most.
func (a *attempts) awaitTurn(ctx context.Context, s *server, began time.Time) (load.Ticket, error) {
	cost, failures := a.cost(), s.failures.Load()
	until := a.deadline.Add(-a.deadline.Sub(began) / 2)
	ticket, err := s.admission.Acquire(ctx, cost, cost, until)
	switch {
	case s.failures.Load() > failures:
		ticket.Cancel()
		return load.Ticket{}, wire.Unreachable(s.addr, "earlier operations have failed", false)
	case errors.Is(err, load.ErrOverloaded), err == nil && time.Now().After(until): // a busy program resumes late
		ticket.Cancel()
		return load.Ticket{}, wire.ErrOverloaded
	case err != nil:
		return load.Ticket{}, fmt.Errorf("%w: %w", wire.ErrNotSent, err)
	}
	return ticket, nil
}

// retriesRefusal reports whether an operation has enough time for another attempt at an overloaded server. A shorter
// attempt could time out, and turn a refusal into an unknown outcome.
func (a *attempts) retriesRefusal() bool {
	return a.failures.Unknown() || time.Until(a.deadline) > min(a.deadline.Sub(a.start), a.c.cfg.Timeout)/2
}
