package sim

import (
	"math"
	"slices"
	"strconv"
	"time"
)

// slot is one unit of churn: a sequence of sessions, by the same server or by a new one each time.
type slot struct {
	d       *driver
	host    *Host
	rand    *Rand // its own, so that its sessions are the same whatever else happens
	on, off *sessions
	ends    *Effect
}

// returnNone is for a server that another entry has taken down, and will bring back.
const returnNone = "none"

// withSessions returns the servers to which an entry applies: those of its class, except for the stable ones.
func (s *Scenario) withSessions(c Churn) span {
	servers := s.servers(c.Class)
	servers.first += int(math.Round(c.Stable * float64(servers.len())))
	return servers
}

// steadyAbsent returns the share of the time that a server is down in the long run.
func (c *Churn) steadyAbsent() float64 {
	on, _ := newSessions(c.On) // the mean of a missing or invalid distribution is 0
	off, _ := newSessions(c.Off)
	return off.mean() / (on.mean() + off.mean())
}

// absent returns a function that reports whether an initial server starts down. Each entry takes the servers with the
// highest numbers. If that leaves none, server 0 starts the ring.
func (s *Scenario) absent() func(number int) bool {
	var spans []span
	for _, c := range s.Churn {
		servers := s.withSessions(c)
		count := c.Absent * float64(servers.len())
		if c.Absent == AbsentSteady {
			count = math.Round(c.steadyAbsent() * float64(servers.len()))
		}
		spans = append(spans, span{servers.end - int(count), servers.end})
	}
	down := func(number int) bool { return slices.ContainsFunc(spans, func(s span) bool { return s.has(number) }) }
	for number := range s.Nodes {
		if !down(number) {
			return down
		}
	}
	return func(number int) bool { return number > 0 }
}

// startSessions gives sessions to the initial servers to which the entry applies.
func (d *driver) startSessions() {
	r := d.r
	on, off := mustSessions(d.c.On), mustSessions(d.c.Off)
	ends := d.newEffect("departures", "the server was already down, or did not finish its leave")
	servers, absent := r.s.withSessions(d.c), r.s.absent()
	for i := servers.first; i < servers.end; i++ {
		s := &slot{d: d, host: r.w.Host(i), rand: NewRand(r.s.Seed, "sessions "+strconv.Itoa(d.number), i), on: on, off: off, ends: ends}
		from := d.c.From
		if !absent(i) {
			if r.s.Start == StartJoin {
				from = max(from, time.Duration(i)*r.s.JoinInterval)
			}
			s.endAt(from + on.residual(s.rand))
		} else {
			r.hosts[i].returns = true
			s.beginAt(from+off.residual(s.rand), ReturnSame)
		}
		ends.expect(cyclesIn(d.until-from, on, off, 0))
	}
}

// endAt ends the present session.
func (s *slot) endAt(t time.Duration) {
	r, c := s.d.r, &s.d.c
	graceful := s.rand.chance(c.Leave)
	s.d.at(t, func() {
		s.ends.due(1)
		next := func(how string) { s.beginAt(t+s.off.draw(s.rand), how) }
		done := func() {
			s.ends.realize()
			next(c.Return)
		}
		returns := c.Return != ReturnNew
		switch phase := r.hosts[s.host.Number()].phase; {
		case phase == phaseAway || graceful && phase == phaseLeaving:
			next(returnNone)
		case graceful:
			r.depart(s.host, returns, func(h *Host, epoch int32) bool {
				left := r.leaveProcedure(returns)(h, epoch)
				if !left {
					next(returnNone)
				}
				return left
			}, done)
		default:
			r.crash(s.host, returns)
			done()
		}
	})
}

// beginAt begins the next session. how is Churn.Return or returnNone.
func (s *slot) beginAt(t time.Duration, how string) {
	t = max(t, s.d.r.w.Now()) // leaving may have taken longer than the absence
	s.d.returnAt(t, func() {
		if how != returnNone {
			s.host = s.d.r.comeBack(s.host, how)
		}
		s.endAt(t + s.on.draw(s.rand))
	})
}
