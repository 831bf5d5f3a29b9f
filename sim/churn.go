package sim

import (
	"strconv"
	"time"
)

// startChurn sets all drivers of churn going. Each has streams of chance of its own, so that a change of one, or of
// anything else in the scenario, leaves what the others do as it is.
func (r *runner) startChurn() {
	for i, c := range r.s.Churn {
		d := &driver{r: r, c: c, number: i, until: until(c.Until, r.s.Duration), rand: NewRand(r.s.Seed, "churn", i)}
		r.addStorm(c)
		switch c.Kind {
		case ChurnSessions:
			d.startSessions()
		case ChurnPoisson:
			d.startPoisson()
		case ChurnFlashCrowd:
			d.startFlashCrowd()
		case ChurnTrace:
			d.startTrace()
		case ChurnGroups:
			d.startGroups()
		case churnNights:
			d.startNights()
		}
	}
}

// until returns the end of something that may be limited to less than the duration.
func until(limit, duration time.Duration) time.Duration {
	if limit == 0 {
		return duration
	}
	return min(limit, duration)
}

// driver is one entry of Scenario.Churn at work.
type driver struct {
	r      *runner
	c      Churn
	number int
	until  time.Duration
	rand   *Rand
}

func (d *driver) newEffect(event, reason string) *Effect {
	return d.r.newEffect("churn", d.number, event, reason)
}

// at runs f at a time, unless churn is over by then.
func (d *driver) at(t time.Duration, f func()) {
	if t < d.until {
		d.returnAt(t, f)
	}
}

// returnAt is like at, for the end of a downtime, which Churn.Until does not prevent.
func (d *driver) returnAt(t time.Duration, f func()) {
	if t >= d.r.s.Duration {
		return
	}
	d.r.w.At(t, func() {
		if !d.r.calm {
			f()
		}
	})
}

// gap draws the time to the next of events that come at random with a mean interval.
func gap(r *Rand, mean time.Duration) time.Duration {
	return sessions{kind: DistExponential, scale: float64(mean)}.quantile(r.Float64())
}

// startPoisson lets processes join, leave and crash at rates over the whole network.
func (d *driver) startPoisson() {
	for i, e := range []struct {
		rate          float64
		event, reason string
		do            func(r *Rand, effect *Effect)
	}{
		{d.c.Joins, "joins", "", func(_ *Rand, effect *Effect) {
			effect.happen()
			d.r.join(d.r.newcomer(d.c.Class), "join")
		}},
		{d.c.Leaves, "leaves", d.floorReason() + ", or the leave did not finish", func(r *Rand, effect *Effect) { d.take(r, true, effect) }},
		{d.c.Crashes, "crashes", d.floorReason(), func(r *Rand, effect *Effect) { d.take(r, false, effect) }},
	} {
		if e.rate > 0 {
			effect := d.newEffect(e.event, e.reason)
			effect.expect(e.rate*(d.until-d.c.From).Seconds(), 1)
			// One stream for each kind of event: with more joins, the same processes crash at the same times.
			d.repeat(NewRand(d.r.s.Seed, "poisson "+strconv.Itoa(d.number), i), perSecond(e.rate), func(r *Rand) { e.do(r, effect) })
		}
	}
}

// perSecond returns the mean interval of events with a rate.
func perSecond(rate float64) time.Duration { return clampDuration(float64(time.Second) / rate) }

// repeat does something at random times with a mean interval.
func (d *driver) repeat(r *Rand, mean time.Duration, do func(r *Rand)) {
	var again func(from time.Duration)
	again = func(from time.Duration) {
		t := from + gap(r, mean)
		d.at(t, func() {
			do(r)
			again(t)
		})
	}
	again(d.c.From)
}

// take stops a random member, unless the ring is at its floor.
func (d *driver) take(r *Rand, graceful bool, effect *Effect) {
	victims := d.r.draw(d.r.ofClass(d.c.Class, d.r.members), 1, r.Uint64()) // drawn in any case, so that the next draw does not depend on how many there are
	effect.due(1)
	if len(d.r.members) > d.floor() && len(victims) > 0 {
		d.takeDown(r, victims[0], graceful, effect)
	}
}

func (d *driver) floor() int {
	switch s := &d.r.s; {
	case d.c.Floor > 0:
		return d.c.Floor
	case s.Checks.Ring || s.Checks.Lookups:
		return s.Node.Successors + 1
	}
	return 1
}

func (d *driver) floorReason() string {
	reason := "the ring was at or below its floor of " + strconv.Itoa(d.floor())
	if d.c.Class != "" {
		reason += ", or the class had no server in it"
	}
	return reason
}

// takeDown stops a server, and brings it back after a time if the scenario says so.
func (d *driver) takeDown(r *Rand, h *Host, graceful bool, effect *Effect) {
	off := mustSessions(d.c.Off)
	down := off.draw(r)
	d.r.stop(h, graceful, off != nil && d.c.Return != ReturnNew, func() {
		effect.realize()
		if off != nil {
			d.returnAt(d.r.w.Now()+down, func() { d.r.comeBack(h, d.c.Return) })
		}
	})
}

// startFlashCrowd lets many newcomers join within a short time.
func (d *driver) startFlashCrowd() {
	stay := mustSessions(d.c.Stay)
	joins := d.newEffect("joins", "the entry or the run had ended")
	joins.due(d.c.Count)
	departures := d.newEffect("departures", "the server was already down, or did not finish its leave")
	for i := range d.c.Count {
		t := d.c.From + d.c.Within*time.Duration(i)/time.Duration(d.c.Count)
		d.at(t, func() {
			h := d.r.newcomer(d.c.Class)
			d.r.join(h, "join")
			joins.realize()
			if stay == nil {
				return
			}
			graceful := d.rand.chance(d.c.Leave)
			d.at(t+stay.draw(d.rand), func() {
				departures.due(1)
				d.r.stop(h, graceful, false, departures.realize)
			})
		})
	}
}

// startGroups lets racks or regions fail.
func (d *driver) startGroups() {
	share := d.c.Share
	if share == 0 {
		share = 1
	}
	failures, crashes := d.newEffect("group failures", ""), d.newEffect("crashes", d.floorReason())
	failures.expect(float64(d.until-d.c.From)/float64(d.c.Interval), 1)
	d.repeat(d.rand, d.c.Interval, func(r *Rand) {
		failures.happen()
		group := 1 + r.IntN(d.r.s.Groups)
		d.r.event("group", -1, strconv.Itoa(group))
		for _, h := range d.r.group(group) {
			if d.r.hosts[h.Number()].phase != phaseMember || !r.chance(share) {
				continue
			}
			crashes.due(1)
			if len(d.r.members) > d.floor() {
				d.takeDown(r, h, false, crashes)
			}
		}
	})
}
