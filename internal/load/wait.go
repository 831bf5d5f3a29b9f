package load

import "time"

// This file has all limits on how long work waits for admission.
//
// A client's timeout runs while its request waits, and a write that times out has an unknown outcome. A request is
// therefore refused while it still has time left. How much it keeps depends on the queue:
//
//   - A queue that has just formed may be a burst, which ends by itself. Its requests wait for as long as they can
//     still finish.
//   - A queue that outlasts the timeout means lasting overload. Waiting longer would then serve no additional request,
//     so each keeps enough time for a stall or a failover. The Go client recognizes that sooner, by a queue that is
//     too long and keeps being refilled.

const (
	// UsualTimeout is that of an attempt of the Go client.
	UsualTimeout = 2 * time.Second
	// failoverTime is what a Redis or memcached command keeps under lasting overload.
	failoverTime = 2 * time.Second
	// burstReserve is the part of its timeout that a request of a burst keeps, besides the expected latency.
	burstReserve = 8
	// maxSample is how long a queue must have lasted until its rate predicts a wait. The rate is too low at first,
	// because receiving the requests takes CPU time too.
	maxSample = time.Second

	// waitingRPCMemory is how much of the server's memory for requests stands for one waiting RPC, which holds a
	// goroutine and a stream. That memory is a 32nd of the total, so the RPCs take at most about a quarter.
	waitingRPCMemory = 2 << 10
	minWaitingRPCs   = 4096
	// fewRPCs is how many RPCs of a connection may wait in any case.
	fewRPCs = 8
	// manyRPCs is half of the streams of a connection. Without a free one, an RPC would time out in its client.
	manyRPCs = 512
	// lateRefusalRate is the Cost per second that may wait in vain before RPCs are refused on arrival. That is about a
	// thousand puts of 10 KB.
	lateRefusalRate = 10_000 * Write
)

// Tolerance returns how long admitted work may queue, if it has the given timeout. An attempt has only half of the
// timeout, and the slowest operations take several times the mean.
func Tolerance(timeout time.Duration) time.Duration {
	return min(max(timeout/20, minTolerance), maxTolerance)
}

// RPCTolerance is the Tolerance of a unary RPC. It has only two values, because the time that is left varies from call
// to call, and each lower tolerance resets the limit.
func RPCTolerance(timeout time.Duration) time.Duration {
	if Tolerance(timeout) == maxTolerance {
		return maxTolerance
	}
	return Tolerance(UsualTimeout)
}

const minTolerance, maxTolerance = 40 * time.Millisecond, 200 * time.Millisecond

// Patience says how long a request may wait for admission. The zero Patience waits without a limit.
type Patience struct {
	since   time.Time
	timeout time.Duration // from since; 0 if the request waits no longer in a burst
	steady  time.Duration // its wait under lasting overload
}

// Until returns the Patience of a request that waits until a fixed time.
func Until(t time.Time) Patience { return Patience{since: t} }

// ForOperation returns the Patience of a unary RPC, or of an operation in the Go client.
func ForOperation(since time.Time, timeout time.Duration) Patience {
	return Patience{since, timeout, timeout / 2}
}

// ForCall returns the Patience of a call on a stream of the Go client. A long timeout does not count, because the calls
// behind it may not have one.
//
// Set scarce if the waiting calls fill the server's memory for requests. Further calls then wait in their sockets, where
// their timeouts run unnoticed, and earlier refusals keep that wait short.
func ForCall(arrived time.Time, timeout time.Duration, scarce bool) Patience {
	timeout = min(timeout, UsualTimeout)
	switch {
	case scarce:
		return Until(arrived.Add(timeout / 8))
	case timeout > UsualTimeout*3/4: // the client has time for a retry, and sends less after a refusal
		return Until(arrived.Add(timeout / 2))
	}
	return ForOperation(arrived, timeout)
}

// ForCommand returns the Patience of a Redis or memcached command whose client was last known to be connected at heard.
// The timeout of such a command starts when it is admitted, but at most silence after heard.
func ForCommand(heard time.Time, silence, timeout time.Duration) Patience {
	return Patience{heard, silence + timeout, max(silence+timeout-failoverTime, silence, timeout/2)}
}

// ScanWait returns how long a command that lists keys waits for other listings. With a long queue, every command would
// otherwise start too late to finish.
func ScanWait(timeout time.Duration) time.Duration { return timeout / 2 }

// RetryTime returns the time that an operation of the Go client must have left for another attempt after a refusal. A
// shorter attempt could time out, and turn the refusal into an unknown outcome.
func RetryTime(timeout, attemptTimeout time.Duration) time.Duration {
	return min(timeout/3, attemptTimeout)
}

// TooLate reports whether a request that has waited until now must be refused.
func (c *Client) TooLate(p Patience, now time.Time) bool {
	if now.Sub(p.since) < p.steady {
		return false
	}
	c.admission.mu.Lock()
	defer c.admission.mu.Unlock()
	return !now.Before(c.admission.latest(p))
}

// Forecast precedes the wait of an operation in the Go client. If the queue is growing, and the operation would need its
// whole timeout, the burst does not fit. Its operations then get only their steady wait, even after refusals have
// shortened the queue.
func (c *Client) Forecast(p Patience) {
	a := c.admission
	now := a.lock()
	defer a.mu.Unlock()
	if len(a.queue.waiters) > 0 && c.backedUp(p, p.timeout, now) {
		a.queue.unfitUntil = max(a.queue.unfitUntil, now+p.timeout)
	}
}

// CancelIfTooLate cancels the ticket of an operation in the Go client that must be refused, and reports whether it has.
//
// If new operations would need their whole steady wait too, refusing this one makes room for one that has more time left.
func (t *Ticket) CancelIfTooLate(p Patience) bool {
	if time.Since(p.since) < p.steady {
		return false
	}
	a := t.client.admission
	now := a.lock()
	late := now < a.queue.unfitUntil || !a.start.Add(now).Before(a.latest(p)) || t.client.backedUp(p, p.steady, now)
	if late { // refusals are quick, and would make the queue appear to drain fast
		dequeued := &a.usage[a.period&1].dequeued
		*dequeued -= min(*dequeued, t.room, maxCost)
	}
	a.mu.Unlock()
	if late {
		t.Cancel()
	}
	return late
}

// TooLateToWrite reports whether a program that runs late, and has the given grace, might not see the response to a
// write in time.
//
// Under lasting overload, the program stays late, so the write must have time for the worst case. That would refuse most
// writes of a burst, because starting their goroutines makes the program late for a moment.
func (c *Client) TooLateToWrite(p Patience, grace time.Duration) bool {
	if grace == 0 {
		return false
	}
	a, q := c.admission, &c.admission.queue
	now := a.lock()
	defer a.mu.Unlock()
	left := p.since.Add(p.timeout).Sub(a.start.Add(now))
	lasting := now < q.lastingUntil || q.standing && now-q.formed > p.timeout || c.backedUp(p, left, now)
	if !lasting {
		return TooLateInBurst(p, grace)
	}
	if left >= 2*grace {
		return false
	}
	q.lastingUntil = max(q.lastingUntil, now+p.timeout) // refusals empty the queue, which would then look like that of a new burst
	return true
}

// TooLateInBurst is TooLateToWrite for a write that needs time only for the program's usual delay.
func TooLateInBurst(p Patience, grace time.Duration) bool {
	return grace > 0 && time.Until(p.since.Add(p.timeout)) < min(grace, p.timeout)/2
}

// backedUp reports whether requests keep arriving, although the queue is already longer than the given wait. The rate of
// a young queue is too low to tell. The caller holds the lock.
func (c *Client) backedUp(p Patience, wait, now time.Duration) bool {
	q := &c.admission.queue
	return now-q.formed >= p.timeout/4 && now-q.refilled < p.timeout/10 && c.expectedWait(now) > wait
}

// latest returns when a waiting request must be refused. The caller holds the lock.
func (a *Admission) latest(p Patience) time.Time {
	latest := p.since.Add(p.steady)
	if p.timeout == 0 {
		return latest
	}
	began := p.since
	if formed := a.start.Add(a.queue.formed); a.queue.standing && formed.Before(began) {
		began = formed
	}
	if end := began.Add(p.timeout - p.timeout/burstReserve - a.limiter.latency); end.After(latest) {
		latest = end
	}
	return latest
}

// unlessTooLate returns a ticket that has waited, unless it is for a bulk command that would probably not end in time.
// Such a command would be applied only in part.
func (t Ticket) unlessTooLate(p Patience, cost Cost) (Ticket, error) {
	a := t.client.admission
	waited := time.Since(p.since)
	if !t.inBulkLane() || p.timeout == 0 || waited < p.timeout/4 { // the parts grow if they must, so the estimate is high
		return t, nil
	}
	a.mu.Lock()
	duration := a.limiter.perCost * time.Duration(cost)
	a.mu.Unlock()
	if waited+duration*3/2 < p.timeout {
		return t, nil
	}
	t.Cancel()
	a.NoteRefused(1)
	return Ticket{}, ErrOverloaded
}

// RefusesRPC reports whether a unary RPC must be refused without waiting, which is much cheaper than a later refusal.
// memory is the server's memory for requests, of which the values of unary RPCs take used.
func (c *Client) RefusesRPC(timeout time.Duration, memory, used int) bool {
	a, q := c.admission, &c.admission.queue
	now := a.lock()
	defer a.mu.Unlock()
	switch {
	case c.waiting < fewRPCs:
		return false
	case len(q.waiters) >= max(minWaitingRPCs, memory/waitingRPCMemory):
		return true
	case now-q.formed < min(timeout/2, maxSample), c.mayWaitInVain(timeout, memory, used):
		return false
	}
	arrived := a.start.Add(now)
	return c.expectedWait(now) > a.latest(ForOperation(arrived, timeout)).Sub(arrived)
}

// mayWaitInVain reports whether an RPC should wait even if it will be refused. A pool of workers sends its next RPC as
// soon as one is refused, and only a wait slows it down. The later refusals must cost little, however, and the waiting
// RPCs must leave memory and streams for others. The caller holds the lock.
func (c *Client) mayWaitInVain(timeout time.Duration, memory, used int) bool {
	if c.admission.parent != nil { // the values in the bulk lane have a much tighter limit on their memory
		return false
	}
	cheap := float64(c.admission.queue.cost) < float64(lateRefusalRate)*(timeout/2).Seconds()
	return cheap && used < memory/3*2 && c.waiting < manyRPCs
}

// expectedWait estimates how long the client's next request will be in the queue. Clients take turns, so it waits for
// the client's own requests and for as much work of each other client.
func (c *Client) expectedWait(now time.Duration) time.Duration {
	a, q := c.admission, &c.admission.queue
	ahead := min(q.cost, c.queued*Cost(q.clients))
	sample := min(now-q.formed, lease+now%lease)
	return time.Duration(float64(sample) * min(float64(ahead)/float64(max(a.used().dequeued, 1)), maxCostRatio))
}

// maxCostRatio keeps the expected wait of a queue that does not move from overflowing.
const maxCostRatio = 1e6
