package sim

import "time"

// startNights alternates days with nights, in which the whole ring is off.
func (d *driver) startNights() {
	day, night := mustSessions(d.c.On), mustSessions(d.c.Off)
	nights := d.newEffect("nights", "")
	nights.expect(cyclesIn(d.until-d.c.From, day, night, 2*d.c.Within))
	var nextEvening func(morning time.Duration)
	nextEvening = func(morning time.Duration) {
		d.at(morning+day.draw(d.rand), func() {
			nights.happen()
			dawn := d.r.w.Now() + d.c.Within + night.draw(d.rand)
			d.r.event("night", -1, "")
			for _, h := range d.r.w.Hosts() {
				d.spendNight(h, dawn)
			}
			nextEvening(dawn + d.c.Within)
		})
	}
	nextEvening(d.c.From)
}

// spendNight stops a server at a random time of the evening that begins now, and starts it at a random time after
// dawn. A night that has begun also ends, even after Churn.Until.
func (d *driver) spendNight(h *Host, dawn time.Duration) {
	r := d.r
	delay := func() time.Duration { return time.Duration(d.rand.Float64() * float64(d.c.Within)) }
	off, on, polite := r.w.Now()+delay(), dawn+delay(), d.rand.chance(d.c.Leave)
	d.at(off, func() {
		st := &r.hosts[h.Number()]
		st.overnight, st.again = true, false
		switch {
		case st.phase == phaseLeaving:
		case polite:
			r.depart(h, true, r.shutDown, nil)
		default:
			r.crash(h, true)
		}
		r.w.At(on, func() {
			r.hosts[h.Number()].overnight = false
			if !r.calm {
				r.comeBack(h, ReturnSame)
			}
		})
	})
}
