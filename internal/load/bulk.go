package load

import "time"

// One command can have a million keys. If it took its room from the main lane, every other client would wait until it
// ends. Large commands therefore wait for each other in a lane of their own, which is a second Admission. A command
// keeps its ticket until it ends, because one that waited between its parts could time out half applied. It executes in
// parts whose size follows the lane's limit, so the queues at the owners stay as short as with small commands.

// bulkCost is the least cost of a command in the bulk lane. That is 256 small writes, or a value of 512 KiB.
const bulkCost = 256 * Write

// clientFor returns the client that stands for the connection in a command's lane.
func (p *Pipeline) clientFor(cost Cost) *Client {
	if cost < bulkCost {
		return &p.Client
	}
	if p.bulk == nil {
		p.bulk = p.Client.bulkClient()
	}
	p.bulk.follow(&p.Client)
	return p.bulk
}

// bulkClient returns a client of the bulk lane that stands for c.
func (c *Client) bulkClient() *Client {
	a := c.admission
	a.lock()
	defer a.mu.Unlock()
	if a.bulk == nil {
		a.bulk = &Admission{parent: a, start: a.start}
	}
	return &Client{admission: a.bulk, tolerance: c.tolerance}
}

// follow gives a client of the bulk lane the latency target of the main lane, whose clients share the owners' queues.
func (c *Client) follow(main *Client) {
	a := main.admission
	now := a.lock()
	defer a.mu.Unlock()
	a.limiter.serve(main.tolerance, now)
	a.watchDistance(now)

	lane := c.admission
	lane.mu.Lock()
	defer lane.mu.Unlock()
	c.tolerance, lane.limiter.base = a.limiter.tolerance, a.limiter.base
	lane.limiter.serve(c.tolerance, now)
}

// part returns how much work a command of the bulk lane may have in flight. The caller holds the lock.
func (a *Admission) part() Cost { return max(a.limiter.limit/Cost(max(a.open, 1)), Write) }

// Parts divides the operations of a run in the bulk lane.
type Parts struct {
	pipeline   *Pipeline
	size, left int // operations in the current part, and from its start on
	began, end time.Time
}

// Divide returns the parts of a run that has so many operations, and must end within timeLeft. It returns nil unless
// the run is in the bulk lane. Any goroutine of the run may call it, but only the first call succeeds.
func (p *Pipeline) Divide(ops int, timeLeft time.Duration) *Parts {
	if !p.divisible.CompareAndSwap(true, false) {
		return nil
	}
	return &Parts{pipeline: p, left: ops, end: time.Now().Add(timeLeft / 4 * 3)}
}

// Next declares that the previous part has ended, and returns the size of the next. left is the number of operations
// that have not been executed.
func (s *Parts) Next(left int) (size int) {
	p, now := s.pipeline, time.Now()
	t, done := &p.ticket, s.left-left
	t.client.follow(&p.Client)
	lane := t.client.admission
	at := lane.lock()
	defer lane.mu.Unlock()
	if done > 0 && !p.outage.Load() {
		cost := max(Cost(int64(p.spent)*int64(done)/int64(s.left)), 1)
		t.renew(cost, at)
		p.spent = max(p.spent-cost, 1)
	}
	size = int(int64(left) * int64(min(lane.part(), p.spent)) / int64(p.spent))
	// A slow disk or other clients can cause a latency that small parts do not cure. The command must still end in time.
	if late := done > 0 && now.Sub(s.began).Seconds()*float64(left)/float64(done) > s.end.Sub(now).Seconds(); late {
		size = max(size, min(2*s.size, left))
	}
	s.size, s.left, s.began = max(size, 1), left, now
	return s.size
}

// renew records that a part of the ticket's work has ended, and starts a new lease. The caller holds the lock.
func (t *Ticket) renew(done Cost, now time.Duration) {
	t.measure(min(done, maxCost), now)
	room := t.room
	t.resize(0, -1)
	t.began = now
	t.resize(room, 1)
}
