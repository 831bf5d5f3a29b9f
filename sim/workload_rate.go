package sim

import "time"

// arrivals is the state of a client's Poisson process.
type arrivals struct {
	rate   float64       // operations per second
	next   time.Duration // when the next batch is due, which may be after the entry has ended
	cancel func()        // cancels that batch
}

// currentRate returns the operations per second for the present members.
func (c *client) currentRate() float64 {
	if c.w.Per == PerNode {
		return c.w.Rate * float64(max(1, len(c.r.ofClass(c.w.Class, c.r.members))))
	}
	return c.w.Rate
}

// setRate changes the rate from a time on, and the expected number of operations with it.
func (c *client) setRate(from time.Duration, rate float64) {
	c.effect.expect((rate-c.rate)*max(0, c.until-from).Seconds(), float64(max(1, c.w.Batch)))
	c.rate = rate
}

// after schedules the batch that follows a time.
func (c *client) after(t time.Duration) {
	c.schedule(t + gap(c.when, perSecond(c.rate/float64(max(1, c.w.Batch)))))
}

func (c *client) schedule(t time.Duration) {
	c.next, c.cancel = t, func() {}
	if t < c.until {
		c.cancel = c.r.w.At(t, c.arrive)
	}
}

// arrive issues a batch at a random server.
func (c *client) arrive() {
	if c.r.calm {
		return
	}
	who := c.when.Float64() // drawn in any case, so that the next draw does not depend on how many there are
	for range max(1, c.w.Batch) {
		c.effect.due(1)
		if hosts := c.r.ofClass(c.w.Class, c.r.serving()); len(hosts) > 0 {
			c.effect.realize()
			c.issue(hosts[int(who*float64(len(hosts)))], c.drawKey(), false, nil)
		} else {
			c.unserved(false)
		}
	}
	c.after(c.next)
}

// membersChanged adapts the rates per server. The rest of an exponential gap is exponential too, so it is scaled.
func (r *runner) membersChanged() {
	for _, c := range r.clients {
		from, rate := max(r.w.Now(), c.w.From+c.w.Preload), c.currentRate()
		if rate == c.rate || from >= c.until {
			continue
		}
		c.cancel()
		c.schedule(from + clampDuration(float64(c.next-from)*c.rate/rate))
		c.setRate(from, rate)
	}
}
