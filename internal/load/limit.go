package load

import "time"

const (
	// restingRate is the Cost per second that is assumed until more has been measured. A server with one core achieves it.
	restingRate = 40_000
	// maxResting keeps a generous timeout from raising the limit on work whose cost is still unknown.
	maxResting = 2048 * Write
	// ordinary is the work that an application with a connection pool has in flight. A lower limit rarely cures latency,
	// which may come from a slow disk or from the clients of other servers. The limit therefore falls below it only
	// if work queues for longer than critical.
	ordinary = 128 * Write
	// critical is half of the delay after which an owner treats a write as a retry.
	critical = 500 * time.Millisecond
	// maxInherent is the latency beyond which work may just be timing out, which takes equally long with any limit.
	maxInherent = 2 * time.Second
	// strictFor is how long the tolerance of the least tolerant client applies after its last request.
	strictFor = 10 * time.Second
)

// limiter adapts the limit, so that admitted work queues for no longer than clients tolerate. By Little's law, that
// limit is the throughput times the target latency. The limiter works in rounds, each of which lasts until a limit's
// worth of work has finished, or for twice the target.
//
// All times are relative to the start of the Admission.
type limiter struct {
	limit Cost
	base  time.Duration // the latency that the network causes; see distance.go

	tolerance time.Duration // of the least tolerant client
	strictEnd time.Duration // when a more tolerant client may replace it

	lowered time.Duration // work that began earlier says nothing about the current limit
	round   round

	// The latency that the last round predicts for new work, and the latency of the last Parts for each unit of cost.
	// Both are 0 after a pause.
	latency, perCost time.Duration

	floor Cost // see Admission.SetFloor
	cut   cut
}

// cut tracks whether a limit below ordinary shortens the latency.
type cut struct {
	from     Cost          // the work in flight before the first such limit; 0 unless the limit is falling
	before   time.Duration // the mean latency at that time
	inherent time.Duration // a latency that half of the work has had too
}

type round struct {
	began      time.Duration
	done, late Cost
	tolerant   Cost          // the part of done whose clients would tolerate more than the limiter does
	latencies  time.Duration // their sum, weighted by cost
	peak       Cost          // the most work in flight
	full       bool          // the limit has held work back
}

// target returns the mean latency that admitted work should have.
func (l *limiter) target() time.Duration { return l.base + l.tolerance }

// resting returns the limit of a server that has had little to do.
func (l *limiter) resting() Cost { return min(Cost(restingRate*l.tolerance/time.Second), maxResting) }

// quick reports whether work with the given latency has hardly queued anywhere.
func (l *limiter) quick(took time.Duration) bool { return took <= l.base+l.tolerance/4 }

// serve notes the tolerance of a client. All work shares the server's queues, so the lowest tolerance applies to all.
func (l *limiter) serve(tolerance, now time.Duration) {
	if l.tolerance != 0 && tolerance > l.tolerance && now < l.strictEnd {
		return
	}
	before := l.tolerance
	l.tolerance, l.strictEnd = tolerance, now+strictFor
	if before == 0 || tolerance < before && l.limit > l.resting() {
		l.limit = l.resting()
	}
}

// wake is called when work starts and none is in flight. After a pause, the work may be of another kind.
func (l *limiter) wake(now time.Duration) {
	if now-l.round.began > 2*l.target()+2*lease {
		l.limit, l.round, l.latency, l.perCost = l.resting(), round{began: now}, 0, 0
	}
}

// finish records work that has ended. inFlight is the cost of the remaining work, and tolerance that of the client.
func (l *limiter) finish(cost, inFlight Cost, tolerance, began, now time.Duration) {
	if began < l.lowered {
		return
	}
	r, took, target := &l.round, now-began, l.target()
	r.done, r.latencies = r.done+cost, r.latencies+time.Duration(cost)*took
	if took > target {
		r.late += cost
	}
	if tolerance > l.tolerance {
		r.tolerant += cost
	}
	elapsed := now - r.began
	if r.done < l.limit && elapsed < 2*target {
		return
	}
	mean := max(r.latencies/time.Duration(r.done), 1)
	l.latency = mean
	if mean > target && r.late > r.done/4 { // a few unavailable keys raise only the mean
		work := min(l.limit, r.peak)
		l.lower(mean, now)
		// New work queues behind less, which only the next round would show. If a slow disk has caused the latency, the
		// prediction is too low for that one round.
		if l.limit < work {
			queueing := float64(mean-l.base) * float64(l.limit) / float64(work)
			l.latency = min(max(l.base+time.Duration(queueing), l.cut.inherent), mean)
		}
	} else {
		l.raise(float64(r.done) / float64(max(elapsed, mean))) // work ends in batches, so a round can be very short
	}
	l.round = round{began: now, peak: inFlight}
}

// lower sets the limit after a round whose mean latency has exceeded the target.
func (l *limiter) lower(mean, now time.Duration) {
	scaled := func(work Cost, latency time.Duration) Cost {
		return Cost(float64(work) * min(max(float64(latency)/float64(mean), 0.25), 2))
	}
	work := min(l.limit, max(l.round.peak, ordinary))
	c := &l.cut
	if c.from >= 2*work && mean > c.before*7/8 && mean < maxInherent {
		l.limit, l.cut = c.from, cut{inherent: mean}
		return
	}
	if work <= Write && mean < l.base+critical { // the limit cannot fall further, so the latency has other causes
		l.limit, l.cut = 2*Write, cut{inherent: mean}
		return
	}
	queueing := critical
	if l.round.tolerant > l.round.done/2 { // this work is in no danger, but the clients with a shorter timeout are
		queueing = 2 * l.tolerance
	}
	bearable := max(l.base+queueing, c.inherent*5/4)
	limit := max(scaled(work, l.target()), min(scaled(work, bearable), ordinary), min(l.floor, 2*l.limit), Write)
	switch {
	case limit >= min(work, ordinary):
		c.from = 0
	case c.from == 0:
		c.from, c.before = min(work, l.round.peak), mean
	}
	if limit < l.limit {
		l.lowered = now
	}
	l.limit = limit
}

// raise sets the limit after a round that has met the target with the given Cost per nanosecond. A limit that is not
// used returns to its resting value.
func (l *limiter) raise(rate float64) {
	l.cut = cut{}
	least := l.limit
	if !l.round.full {
		least *= 2
	}
	measured := min(rate*float64(l.target()), float64(2*l.round.peak))
	l.limit = max(Cost(measured), min(least, l.resting()))
}
