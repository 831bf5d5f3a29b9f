package load

import (
	"errors"
	"sync"
	"time"
)

// ErrOverloaded means that work has been refused before it started.
var ErrOverloaded = errors.New("the server is overloaded")

const (
	// minTickets is how many requests may be in flight whatever they cost, so that one of them cannot stop all others.
	minTickets = 2
	// lease is how long work occupies its room, up to twice that. Admitted work normally ends much sooner. What remains
	// is waiting for something, such as an unavailable key, and must not keep other work out.
	lease = time.Second
	// thinkTime is the pause between two requests which shows that a client has no backlog.
	thinkTime = 10 * time.Millisecond
	// lightWork is what such a client may start in the express lane.
	lightWork = 2 * Program
)

// Admission limits the work in flight. The zero value is ready for use, and is safe for concurrent use.
type Admission struct {
	mu       sync.Mutex
	start    time.Time
	limiter  limiter
	queue    queue
	history  history // only that of the main lane is used; see record
	distance distance

	bulk, parent *Admission // the bulk lane, and in that lane the main one; see bulk.go
	paused       bool       // see pauseAfter

	waitsForMemory func() bool // see SetMemoryQueue; may be nil

	// expressBonus widens the express lane while most of its work is quick. Otherwise all clients share the bottleneck,
	// and the lane would only favor those that were lucky.
	expressBonus Cost

	yielding sync.Mutex // see Pipeline.Yield

	open   int      // tickets of the main lane, even if their leases have ended
	period int64    // the time in leases
	usage  [2]usage // of the tickets from the current and the previous period, indexed by its parity
}

type usage struct {
	tickets int // in the main lane
	main    Cost
	express Cost

	dequeued Cost // the work that the queue has admitted in the period
}

// Client is a source of work, usually a connection. Clients get equal shares of an overloaded server. Its Admission's
// lock guards its fields.
type Client struct {
	admission *Admission
	tolerance time.Duration
	bulk      *Client // see Lane; nil until it is needed

	express Cost          // how much work it may have in flight beyond the limit
	running Cost          // in the express lane
	waiting int           // requests in the queue
	queued  Cost          // their room
	tickets int           // in both lanes
	active  time.Duration // when its last request ended
	backlog bool          // its last ticket was too small, so a pause only shows that the server runs late
	served  int64         // see queue

	followUp Cost // how much its next call of Await may have at the front of the queue; see followUpRatio
}

// SetFloor sets the lowest limit that latency alone can cause. Call it before the first request.
func (a *Admission) SetFloor(floor Cost) { a.limiter.floor = floor }

// Throttle lowers the limit to so much less than the work in flight, but at most halves it. It is for a caller that has
// better evidence of overload than the latency. The limit grows again once the calls stop.
func (c *Client) Throttle(by Cost) {
	a := c.admission
	now := a.lock()
	defer a.mu.Unlock()
	a.limiter.serve(c.tolerance, now)
	a.limiter.limit = max(min(a.limiter.limit, a.used().main-by), a.limiter.limit/2, Write)
}

// NoteForwarded declares that another server has forwarded an operation with the given timeout. The work of this
// server's clients queues at the same owners, so a short timeout lowers the latency target here too.
func (a *Admission) NoteForwarded(timeout time.Duration) {
	if timeout > 0 && timeout < critical {
		now := a.lock()
		defer a.mu.Unlock()
		a.limiter.serve(Tolerance(timeout), now)
	}
}

// NewClient returns a client whose admitted work may queue for the given time; see [Tolerance].
func (a *Admission) NewClient(tolerance time.Duration) Client {
	return Client{admission: a, tolerance: tolerance, express: Write}
}

// SetTolerance replaces the tolerance of a client whose requests each have their own timeout.
func (c *Client) SetTolerance(tolerance time.Duration) {
	c.admission.mu.Lock()
	defer c.admission.mu.Unlock()
	c.tolerance = tolerance
}

// Ticket is the room of admitted work. The zero Ticket has none.
//
// Work uses the main lane while that has room. Otherwise, a client whose last work was quick may use the express lane
// for twice as much. The limit then depends only on the slow work, so the clients of one busy hash tag or of unavailable
// keys wait for each other, and delay nobody else. A client that pauses between small requests may use the express lane
// too, because its equal share among a thousand heavy connections could be less than one request per second.
type Ticket struct {
	client  *Client
	room    Cost
	began   time.Duration
	express bool
}

// Room returns how much work the ticket admits.
func (t *Ticket) Room() Cost { return t.room }

// lock takes the lock, frees the room whose lease has ended, and returns the time.
func (a *Admission) lock() (now time.Duration) {
	a.mu.Lock()
	if a.start.IsZero() {
		a.start = time.Now()
	}
	now = time.Since(a.start)
	if period := int64(now / lease); period != a.period {
		if period != a.period+1 {
			a.usage = [2]usage{}
		}
		a.period, a.usage[period&1] = period, usage{}
	}
	return now
}

func (a *Admission) used() usage {
	x, y := &a.usage[0], &a.usage[1]
	return usage{x.tickets + y.tickets, x.main + y.main, x.express + y.express, x.dequeued + y.dequeued}
}

// hasRoom reports whether the main lane admits a request. Its size does not matter, so small requests cannot starve it.
func (a *Admission) hasRoom() bool {
	u := a.used()
	return !a.paused && (u.main < a.limiter.limit || u.tickets < minTickets && !a.runsAlone(u.main))
}

// share returns how much room one request gets if room is short. Each client then has a turn within about four times the
// target latency. Smaller shares would spend the server's time on the overhead of runs.
func (a *Admission) share() Cost {
	return 4 * a.limiter.limit / Cost(max(len(a.queue.waiters)+a.used().tickets, 8))
}

// expressRoom returns how much more work the client may start in the express lane.
func (c *Client) expressRoom() Cost {
	a := c.admission
	return min(c.express-c.running, a.limiter.resting()/64+a.expressBonus-a.used().express)
}

// TryAcquire admits work if it need not wait.
func (c *Client) TryAcquire(cost Cost) (t Ticket, ok bool) {
	now := c.admission.lock()
	defer c.admission.mu.Unlock()
	return c.tryAcquire(cost, cost, now)
}

func (c *Client) tryAcquire(least, most Cost, now time.Duration) (t Ticket, ok bool) {
	a := c.admission
	a.limiter.serve(c.tolerance, now)
	a.watchDistance(now)
	if len(a.queue.waiters) == 0 && a.hasRoom() {
		if a.open == 0 {
			a.limiter.wake(now)
		}
		return c.grant(max(least, min(most, a.share())), now), true
	}
	a.limiter.round.full = true
	if c.waiting+c.tickets == 0 && !c.backlog && now-c.active >= thinkTime {
		c.express = max(c.express, lightWork)
	}
	if c.waiting > 0 {
		return Ticket{}, false
	}
	return c.tryExpress(least, most, now)
}

// tryExpress returns a ticket of the express lane, if that has room for the client.
func (c *Client) tryExpress(least, most Cost, now time.Duration) (t Ticket, ok bool) {
	room := c.expressRoom()
	if room < least {
		return Ticket{}, false
	}
	t = Ticket{client: c, began: now, express: true}
	t.resize(min(most, room), 1)
	return t, true
}

// grant returns a ticket of the main lane.
func (c *Client) grant(room Cost, now time.Duration) Ticket {
	t := Ticket{client: c, began: now}
	t.resize(room, 1)
	c.backlog = false
	return t
}

// resize sets the ticket's room, and adds to the number of tickets.
func (t *Ticket) resize(room Cost, tickets int) {
	a, change := t.client.admission, min(room, maxCost)-min(t.room, maxCost)
	t.room = room
	t.client.tickets += tickets
	if t.express {
		t.client.running += change
	} else {
		a.open += tickets
	}
	period := int64(t.began / lease)
	switch u := &a.usage[period&1]; {
	case period < a.period-1: // its lease has ended
	case t.express:
		u.express += change
	default:
		u.main, u.tickets = u.main+change, u.tickets+tickets
		a.limiter.round.peak = max(a.limiter.round.peak, a.used().main)
	}
}

// extend adds between least and most to the ticket's room, if nobody else needs that room.
func (t *Ticket) extend(least, most Cost) (ok bool) {
	a := t.client.admission
	a.mu.Lock()
	defer a.mu.Unlock()
	var free Cost
	switch used := a.used(); {
	case t.express:
		free = t.client.expressRoom()
	case len(a.queue.waiters) > 0:
	case a.open == 1: // dividing the only pipeline would just add round trips
		free = most
	case used.main > a.limiter.limit/2:
		free = min(a.limiter.limit-used.main, a.share()-t.room)
	default:
		free = a.limiter.limit - used.main
	}
	if free < least {
		a.limiter.round.full, t.client.backlog = true, true
		return false
	}
	t.resize(t.room+min(most, free), 0)
	return true
}

// Release frees the room of work that has ended. It does nothing if the ticket has no room.
func (t *Ticket) Release() { t.release(t.room) }

// Cancel is like Release, for work whose duration says nothing about the load.
func (t *Ticket) Cancel() { t.release(0) }

func (t *Ticket) release(done Cost) {
	c := t.client
	if c == nil {
		return
	}
	a := c.admission
	now := a.lock()
	defer a.mu.Unlock()
	t.resize(0, -1)
	c.active = now
	if done > 0 {
		t.measure(min(done, maxCost), now)
	}
	if a.runsAlone(done) && a.contendedSince(t.began) {
		a.pauseAfter(now - t.began)
	}
	*t = Ticket{}
	a.admitWaiters(now)
}

// measure learns from the latency of the ticket's work.
func (t *Ticket) measure(done Cost, now time.Duration) {
	c, a, took := t.client, t.client.admission, now-t.began
	bonus := -done
	c.express = 0
	if a.limiter.quick(took) {
		c.express, bonus = max(2*(done+c.running), lightWork), (done+3)/4
	}
	if a.limiter.round.full && took > a.limiter.base+a.limiter.tolerance/2 { // more work is waiting, perhaps only in sockets
		a.record().note(now)
	}
	if t.express {
		a.expressBonus = min(max(a.expressBonus+bonus, 0), a.limiter.resting()/2)
	} else {
		a.limiter.finish(done, a.used().main, c.tolerance, t.began, now)
	}
}
