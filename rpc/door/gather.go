package door

import (
	"context"
	"sync/atomic"
	"time"
)

// A batch costs several messages between servers, however few operations it has. Busy clients send their next command
// as soon as they have a reply, but they do so one after the other. If an event loop sent each command at once, the
// servers would spend most of their time on small messages, and commands would wait behind those messages.
//
// A loop therefore gathers requests until it has as many as were in flight when it sent its previous batch. A request
// waits at most twice as long as the requests of its own connection usually take, so slow clients cannot set the pace
// for fast ones. For the same reason, reads and writes are gathered separately.

const (
	// minGathered is the number of concurrent requests below which none waits.
	minGathered = 4
	// maxGathered is the number of operations at which a batch no longer waits. Larger batches save little, and would
	// keep the servers from working in parallel.
	maxGathered = 64
	// maxGatherWait limits the wait of a connection whose requests are slow.
	maxGatherWait = 10 * time.Millisecond
)

// requestClass selects one of the gatherers of a loop.
type requestClass uint8

const (
	readRequest requestClass = iota
	writeRequest
	requestClasses
)

// gatherer collects the next batch of one class. It belongs to the goroutine of an event loop.
type gatherer struct {
	requests []*request
	ops      int
	deadline time.Time // when the first of the requests must be sent

	expected       int     // the number of requests that complete the batch
	next, previous *flight // of this batch, and of the batch before it
}

// flight tracks a batch until its requests have been answered.
type flight struct {
	ctx        context.Context
	sent       time.Time
	unanswered atomic.Int32
}

// requestPace measures how long the requests of one connection take.
type requestPace struct {
	timeout context.Context               // ends at the deadline of the current request
	maxWait [requestClasses]time.Duration // twice the moving average of the time from sending to the answer
	class   requestClass                  // of the current request
	flight  *flight
}

// answered records the end of the current request.
func (p *requestPace) answered(took time.Duration) {
	wait := &p.maxWait[p.class]
	*wait += (min(2*took, maxGatherWait) - *wait) / 4
	p.flight.unanswered.Add(-1)
}

// add adds a request that has arrived at the given time.
func (g *gatherer) add(r *request, pace *requestPace, now time.Time) {
	deadline := now.Add(pace.maxWait[pace.class])
	if len(g.requests) == 0 {
		g.next, g.deadline = new(flight), deadline
	} else if deadline.Before(g.deadline) {
		g.deadline = deadline
	}
	pace.flight = g.next
	g.next.ctx = pace.timeout // the last request has the latest deadline
	g.requests = append(g.requests, r)
	g.ops += len(r.ops)
}

// due reports whether the batch should be sent now.
func (g *gatherer) due(now time.Time) bool {
	complete := len(g.requests) >= g.expected || g.ops >= maxGathered
	return complete || g.expected < minGathered || !now.Before(g.deadline)
}

// take ends a batch that is not empty. The result is valid until the next call of add.
func (g *gatherer) take(now time.Time) []*request {
	requests := g.requests
	// Requests of older batches are not expected back, because they may be stuck.
	g.expected = len(requests)
	if g.previous != nil {
		g.expected += int(g.previous.unanswered.Load())
	}
	g.next.sent = now
	g.next.unanswered.Store(int32(len(requests)))
	g.previous, g.requests, g.ops = g.next, requests[:0], 0
	return requests
}
