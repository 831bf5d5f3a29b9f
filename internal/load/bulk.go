package load

import (
	"context"
	"sync/atomic"
	"time"
)

// One command can have a million keys. If it took its room from the main lane, every other client would wait until it
// ends. Large commands therefore wait for each other in a lane of their own, which is a second Admission. A command
// keeps its ticket until it ends, because one that waited between its parts could time out half applied. It executes in
// parts whose size follows the lane's limit, which keeps the queues at the owners short, unless it would then end too late.

// bulkCost is the least cost of a command in the bulk lane. That is 256 small writes, or a value of 512 KiB.
const bulkCost = 256 * Write

// Lane returns the client that stands for c in the lane of a request.
func (c *Client) Lane(cost Cost) *Client {
	if cost < bulkCost {
		return c
	}
	return c.inBulkLane()
}

// inBulkLane also gives that lane the latency target of the main one, whose clients share the owners' queues.
func (c *Client) inBulkLane() *Client {
	a := c.admission
	now := a.lock()
	defer a.mu.Unlock()
	a.limiter.serve(c.tolerance, now)
	a.watchDistance(now)
	if a.bulk == nil {
		a.bulk = &Admission{parent: a, start: a.start}
	}
	if c.bulk == nil {
		c.bulk = &Client{admission: a.bulk}
	}

	l := &a.bulk.limiter
	a.bulk.mu.Lock()
	defer a.bulk.mu.Unlock()
	c.bulk.tolerance, l.base = a.limiter.tolerance, a.limiter.base
	l.serve(c.bulk.tolerance, now)
	l.floor = l.resting() // the cost of a large command is known well, so a higher latency has other causes
	return c.bulk
}

// A huge value cannot be divided, and delays all commits at its replicas. While some client has a short timeout, the bulk
// lane therefore runs one huge command at a time. The lanes of all servers together can still be too much, so a lane
// also pauses after such a command if it has a backlog. The pause is twice the time by which the command has
// exceeded hugeLatency, because the flushes and compactions that follow cost about as much as the command itself.
const (
	hugeCost    = maxCost / 4 // a value of 2 MiB
	hugeLatency = 100 * time.Millisecond
)

// SetMemoryQueue sets a function that reports whether requests are waiting for memory before they ask for admission. The
// lane's queue can be empty despite a long backlog, because the memory for requests may hold only one huge value. The
// function must not block. Call SetMemoryQueue before the first request.
func (a *Admission) SetMemoryQueue(waits func() bool) { a.waitsForMemory = waits }

// contendedSince reports whether other requests are waiting for the bulk lane, or still were after the given time. A
// lone writer gets no pauses, which could outlast its timeout. The caller holds the lock.
func (a *Admission) contendedSince(began time.Duration) bool {
	return len(a.queue.waiters) > 0 || a.queue.emptied > began || a.parent.waitsForMemory != nil && a.parent.waitsForMemory()
}

// runsAlone reports whether work of that cost keeps other work out of the lane.
func (a *Admission) runsAlone(cost Cost) bool {
	return a.parent != nil && a.limiter.tolerance <= minTolerance && cost >= hugeCost
}

// pauseAfter closes the lane for a while, if a huge command has been slow. The caller holds the lock.
func (a *Admission) pauseAfter(took time.Duration) {
	pause := min(2*(took-a.limiter.base-hugeLatency), lease)
	if pause <= 0 || a.paused {
		return
	}
	a.paused = true
	time.AfterFunc(pause, func() {
		now := a.lock()
		defer a.mu.Unlock()
		a.paused = false
		a.admitWaiters(now)
	})
}

// inBulkLane reports whether the ticket has room in the bulk lane.
func (t *Ticket) inBulkLane() bool { return t.client != nil && t.client.admission.parent != nil }

// Parts divides the operations of a run in the bulk lane.
type Parts struct {
	pipeline *Pipeline
	taken    atomic.Bool

	left       int // operations from the start of the current part on
	began, end time.Time
}

type partsKey struct{}

// InParts returns the context for so many operations that may execute in parts. They must end before the Pipeline is
// used again. Unless the run is in the bulk lane, InParts returns ctx.
func (p *Pipeline) InParts(ctx context.Context, ops int) context.Context {
	if p == nil || ops < 2 || !p.ticket.inBulkLane() || p.spent == 0 {
		return ctx
	}
	return context.WithValue(ctx, partsKey{}, &Parts{pipeline: p})
}

// TakeParts returns the Parts of a context from InParts, or nil. Only the first call gets them.
func TakeParts(ctx context.Context) *Parts {
	s, _ := ctx.Value(partsKey{}).(*Parts)
	if s == nil || s.taken.Swap(true) {
		return nil
	}
	if deadline, ok := ctx.Deadline(); ok {
		s.end = deadline.Add(-time.Until(deadline) / 3)
	}
	return s
}

// Next declares that the previous part has ended, and returns the size of the next. left is the number of operations
// that have not been executed.
func (s *Parts) Next(left int) (size int) {
	p, now := s.pipeline, time.Now()
	lane := p.Client.inBulkLane().admission
	at := lane.lock()
	defer lane.mu.Unlock()
	if done, took := s.left-left, now.Sub(s.began); done > 0 {
		// A slow disk can cause a latency that small parts do not cure. The command must still end in time.
		if !s.end.IsZero() {
			size = int(time.Duration(left) / max(s.end.Sub(now)/max(took, 1), 1))
		}

		cost := max(Cost(int64(p.spent)*int64(done)/int64(s.left)), 1)
		p.spent = max(p.spent-cost, 1)
		if !p.outage.Load() {
			lane.limiter.perCost = took / time.Duration(cost)
			p.ticket.renew(cost, at)
		}
	}
	share := min(lane.limiter.limit/Cost(max(lane.open, 1)), p.spent)
	s.left, s.began = left, now
	return max(int(int64(left)*int64(share)/int64(p.spent)), size, 1)
}

// renew records that a part of the ticket's work has ended, and starts a new lease. The caller holds the lock.
func (t *Ticket) renew(done Cost, now time.Duration) {
	t.measure(min(done, maxCost), now)
	room := t.room
	t.resize(0, -1)
	t.began = now
	t.resize(room, 1)
}
