package load

import (
	"container/heap"
	"context"
	"time"
)

// headStart is how much work a client may have before all others, if it has recently used less than its share.
const headStart = 32 * Write

// maxHandicap limits how far a request's own size moves it back in the queue. Small requests thus overtake a crowd that
// has arrived together, but cannot keep a large request waiting for many rounds.
const maxHandicap = 8 * Write

// followUpRatio is how much smaller than a large request the client's next one must be to share its turn. Applications
// follow a large write with a small command, and repeat both if that one is refused while it waits for another turn.
// If a client has concurrent requests, an unrelated one may get that place. It is small, so this harms nobody.
const followUpRatio = 4

// refill is the part of a queue that must arrive to count as continued demand. A trickle beside a burst does not.
const refill = 16

// queue implements start-time fair queueing. Client.served counts the work that a client has queued, and a request's
// rank is that count when it arrives. A client that has been idle is credited with at most headStart. A follow-up to a
// large request has the rank of such a client, but counts as usual.
type queue struct {
	waiters  waiters
	rank     int64 // the highest that has been admitted
	arrivals int64
	timed    bool // a timer will look for ended leases

	cost    Cost // the room of all waiters
	clients int  // that have waiters

	// A stream has only one request in the queue at a time, so a queue that has just emptied still stands, unless there is
	// room to spare.
	standing        bool
	formed, emptied time.Duration

	fresh        int           // arrivals since refilled
	refilled     time.Duration // when they last amounted to a refill
	lastingUntil time.Duration // see TooLateToWrite
	unfitUntil   time.Duration // see Forecast
}

type waiter struct {
	client        *Client
	least, room   Cost
	followUp      Cost // see Client.followUp
	rank, arrival int64
	since         time.Duration
	index         int         // in the heap; -1 after its removal
	admitted      chan Ticket // buffered
}

// Await waits until work is admitted. The ticket has room for least, and for up to most if the client's turn allows
// that. Await returns ErrOverloaded when the Patience ends, unless that is zero, and ctx.Err if ctx ends first.
func (c *Client) Await(ctx context.Context, least, most Cost, p Patience) (Ticket, error) {
	t, w := c.enqueue(least, max(least, most))
	if w == nil {
		return t, nil
	}
	var timer *time.Timer
	var expired <-chan time.Time
	if p != (Patience{}) {
		timer = time.NewTimer(time.Until(p.since.Add(p.steady)))
		defer timer.Stop()
		expired = timer.C
	}
	// Bound: each further wait ends before the request's timeout.
	for {
		select {
		case t := <-w.admitted:
			return t.unlessTooLate(p, least)
		case <-ctx.Done():
			return w.leave(ctx.Err())
		case <-expired: // the latency of a burst is known by now
		}
		left := c.timeLeft(p)
		if left <= 0 {
			return w.leave(ErrOverloaded)
		}
		timer.Reset(left)
	}
}

func (c *Client) timeLeft(p Patience) time.Duration {
	c.admission.mu.Lock()
	defer c.admission.mu.Unlock()
	return time.Until(c.admission.latest(p))
}

// count adds a waiter to the totals, or removes it if n is -1.
func (q *queue) count(w *waiter, n int, now time.Duration) {
	c := w.client
	if c.waiting == 0 || c.waiting+n == 0 {
		q.clients += n
	}
	room := Cost(n) * min(w.room, maxCost)
	c.waiting, c.queued, q.cost = c.waiting+n, c.queued+room, q.cost+room
	if q.clients == 0 {
		q.emptied = now
	}
}

// enqueue returns a ticket or, if the work must wait, its entry in the queue.
func (c *Client) enqueue(least, most Cost) (Ticket, *waiter) {
	a, q := c.admission, &c.admission.queue
	now := a.lock()
	defer a.mu.Unlock()
	followUp := c.followUp
	c.followUp = 0
	if t, ok := c.tryAcquire(least, most, now); ok {
		return t, nil
	}
	q.arrivals++
	q.fresh++
	if q.fresh*refill >= len(q.waiters) {
		q.fresh, q.refilled = 0, now
	}
	share, front := a.share(), q.rank-int64(headStart)
	w := &waiter{
		client: c, least: least, room: max(least, min(most, share)), since: now, admitted: make(chan Ticket, 1),
		rank: max(c.served, front), arrival: q.arrivals,
	}
	switch {
	case least <= followUp:
		w.room, w.rank = min(w.room, followUp), front
	case least > share:
		w.followUp = min(least/followUpRatio, maxHandicap)
	}
	c.served = max(c.served, front) + int64(min(w.room, maxCost))
	q.count(w, 1, now)
	if !q.standing || len(q.waiters) == 0 && now-q.emptied > a.limiter.tolerance {
		q.standing, q.formed = true, now
	}
	heap.Push(&q.waiters, w)
	a.admitWaiters(now)
	return Ticket{}, w
}

// leave removes a waiter that gives up with err, unless it has just been admitted.
func (w *waiter) leave(err error) (Ticket, error) {
	c, a := w.client, w.client.admission
	now := a.lock()
	defer a.mu.Unlock()
	if w.index < 0 {
		return <-w.admitted, nil
	}
	heap.Remove(&a.queue.waiters, w.index)
	c.served -= int64(min(w.room, maxCost))
	a.queue.count(w, -1, now)
	c.active = now
	a.record().waited(w.since, now)
	if err == ErrOverloaded {
		a.NoteRefused(1)
	}
	a.admitWaiters(now) // the next waiter may fit in the express lane
	return Ticket{}, err
}

// admitWaiters admits requests while there is room. The first in the queue may also take the express lane, which may
// have been full for only a moment, whereas the main lane can stay full for a whole lease. That waiter is usually a light
// client if there is one. If it may not use the lane, those behind it keep waiting.
func (a *Admission) admitWaiters(now time.Duration) {
	q := &a.queue
	for len(q.waiters) > 0 {
		w := q.waiters[0]
		t, ok := w.ticket(now)
		if !ok {
			break
		}
		heap.Pop(&q.waiters)
		w.client.served -= int64(min(w.room, maxCost) - min(t.room, maxCost)) // the express lane may have less room
		q.rank, a.limiter.round.full = max(q.rank, w.rank), true
		q.count(w, -1, now)
		a.usage[a.period&1].dequeued += min(t.room, maxCost)
		a.record().waited(w.since, now)
		w.client.followUp = w.followUp
		w.admitted <- t
	}
	if q.standing && len(q.waiters) == 0 && a.used().main <= a.limiter.limit/2 {
		q.standing = false
	}
	if len(q.waiters) > 0 && !q.timed {
		q.timed = true
		time.AfterFunc(lease-now%lease, a.endLeases)
	}
}

// ticket takes room for a waiter, if a lane has some.
func (w *waiter) ticket(now time.Duration) (t Ticket, ok bool) {
	c := w.client
	switch {
	case c.admission.hasRoom():
		return c.grant(w.room, now), true
	case c.waiting == 1:
		return c.tryExpress(w.least, w.room, now)
	}
	return Ticket{}, false
}

// endLeases admits requests although no work has ended.
func (a *Admission) endLeases() {
	now := a.lock()
	defer a.mu.Unlock()
	a.queue.timed = false
	a.admitWaiters(now)
}

// waiters implements heap.Interface.
type waiters []*waiter

func (h waiters) Len() int { return len(h) }

func (h waiters) Less(i, j int) bool {
	x, y := h[i].rank+int64(min(h[i].room, maxHandicap)), h[j].rank+int64(min(h[j].room, maxHandicap))
	return x < y || x == y && h[i].arrival < h[j].arrival
}

func (h waiters) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].index, h[j].index = i, j
}

func (h *waiters) Push(x any) {
	w := x.(*waiter)
	w.index, *h = len(*h), append(*h, w)
}

func (h *waiters) Pop() any {
	last := len(*h) - 1
	w := (*h)[last]
	(*h)[last], w.index = nil, -1
	*h = (*h)[:last]
	return w
}
