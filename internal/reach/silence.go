package reach

import (
	"time"

	"github.com/chordkv/chord/internal/contract/lateness"
)

// The numbers of silent steps after which a server escalates.
const (
	pingAfter    = 2 // the waiting calls may just be slow, so send one that the peer can answer immediately
	searchAfter  = 3 // new connections are tried, directly and through other servers
	verdictAfter = 8 // the peer is bridged, or declared down
)

// A search makes each bridge ping the peer, and a bridge whose ping is not answered starts a search of its own. For a
// peer that is merely distant or slow, these searches could trigger each other forever. The following delays prevent
// that.
const (
	// suspectSearchAfter replaces searchAfter if Suspect has started the count. That count starts at pingAfter, so the
	// ping gets as many steps as any other call.
	suspectSearchAfter = pingAfter + searchAfter
	// slowSearchAfter replaces both thresholds for a peer that has responded only after a search had begun. It applies
	// for the duration slowFor, and in a large ring while the Table backs off.
	slowSearchAfter = 6
	slowFor         = 10 * time.Second
)

// silence counts the steps since a peer last sent anything. The count starts with a call, and ends when the peer has
// sent something and no call is waiting. It continues after callers have given up, so that calls with short timeouts
// also lead to a verdict.
type silence struct {
	received int64 // the peer's traffic when the count began
	since    time.Duration
	steps    int
	suspect  bool    // Suspect has started the count
	search   *search // nil until the search starts
}

// listen starts to count the silence of p.
func (t *Table) listen(p *peer) {
	received, _ := t.net.Traffic(p.addr)
	p.used = t.net.Now()
	p.silence = &silence{received: received, since: p.used}
	t.nextStep(p)
}

// nextStep sets the timer for the end of the next step of p's silence.
func (t *Table) nextStep(p *peer) {
	step, grace := t.step(p), t.net.Grace(p.addr)
	due := t.net.Now() + step
	t.after(p, step, func() {
		late := t.net.Now() - due
		t.countStep(p, late >= max(step, grace), lateness.Paused(late, grace))
	})
}

// countStep ends a step of p's silence, and escalates if the peer is still silent. The timer is late if its delay
// exceeds both the step and the grace.
//
// A late timer means that this server was paused or has just become overloaded, so the step does not count. Otherwise a
// server would declare its healthy peers down after its own pause (mutant late-steps-count).
func (t *Table) countStep(p *peer, late, paused bool) {
	s := p.silence
	received, waiting := t.net.Traffic(p.addr)
	probeAnswered := s.search != nil && s.search.alive
	heard := received != s.received || probeAnswered
	if heard && s.search != nil {
		p.slowUntil = t.net.Now() + slowFor
	}
	if lateStepsCount.on() {
		late, paused = false, false
	}
	switch {
	case heard && !waiting:
		p.silence = nil
		return
	case heard, paused:
		// The count also restarts after a pause of this server, because its probes have timed out in the meantime.
		*s = silence{received: received, since: t.net.Now()}
	case late:
		// This server was too busy to run its timer, and may not have read a response either.
	default:
		s.steps++
	}

	switch {
	case s.steps >= searchAfter && !t.member(p):
		p.silence = nil
		return
	case s.steps >= verdictAfter && s.search.found && t.canBridge(s.search.another, p):
		t.reroute(p, s.search.another)
		return
	case s.search != nil && s.steps >= verdictAfter+s.search.extraSteps && !neverDown.on():
		t.lose(p, Route{State: Down}, !s.search.broken)
		return
	case s.steps >= t.searchStep(p) && s.search == nil:
		t.startSearch(p)
		c := &t.congestion
		c.searched, c.search, c.searchedUntil = p, s.search, t.net.Now()+searchingFor
	case s.steps == t.pingStep(p):
		t.net.Ping(p.addr)
	}
	t.nextStep(p)
}

// pingStep returns the number of silent steps after which p is pinged.
func (t *Table) pingStep(p *peer) int {
	if t.manyPeers() && t.overloaded(p) {
		return 2 * pingAfter
	}
	return pingAfter
}

// searchStep returns the number of silent steps after which the search for another route to p begins.
func (t *Table) searchStep(p *peer) int {
	switch {
	case t.net.Now() < p.slowUntil, t.manyPeers() && t.backsOff(p):
		return slowSearchAfter
	case p.silence.suspect:
		return suspectSearchAfter
	}
	return searchAfter
}

// Failed reports that a connection to the peer could not be opened through via, or directly if via is empty. Either the
// peer has stopped, or a firewall blocks the connection, so the search for another route starts at once. The search
// continues even if the peer sends data, because a stateful firewall lets established connections pass.
//
// Under overload, Failed does nothing, because connection attempts then also fail for healthy peers.
func (t *Table) Failed(addr, via string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.peer(addr)
	if p.route == routeVia(via) && t.member(p) && !t.overloaded(p) {
		t.failed(p)
	}
}

// failed starts the search for another route to p, unless it has begun.
func (t *Table) failed(p *peer) {
	if p.silence == nil {
		t.listen(p)
	}
	if p.silence.search == nil {
		p.silence.received, _ = t.net.Traffic(p.addr)
		p.silence.steps = searchAfter
		t.startSearch(p)
	}
	if p.afterFailure == nil || p.afterFailure.alive || p.afterFailure.broken {
		s := p.silence.search
		p.afterFailure = s
		// Traffic on established connections prevents a verdict, so this search needs a time limit of its own.
		conclude := func() {
			if s.found && !s.alive && t.canBridge(s.another, p) {
				t.reroute(p, s.another)
			}
		}
		t.after(p, (verdictAfter-searchAfter)*t.step(p), conclude)
		t.after(p, (verdictAfter-searchAfter+checkSteps)*t.step(p), conclude)
	}
}

// Suspect reports that another server has found the peer silent. This server is about to ping the peer, so it starts
// its count at pingAfter. Both servers then reach their verdicts at about the same time.
func (t *Table) Suspect(addr string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.peer(addr)
	if p.route.State.Usable() && p.silence == nil && t.net.Now() >= p.slowUntil {
		t.listen(p)
		p.silence.steps, p.silence.suspect = pingAfter, true
	}
}

// reroute replaces a route that does not work with one that has answered.
func (t *Table) reroute(p *peer, via string) {
	t.setRoute(p, routeVia(via))
	t.reset(p, Reroute)
	t.ring.Back(p.addr)
	t.retryDirect(p)
}

// directEvery is the interval at which the direct route to a bridged peer is probed.
const directEvery = 2 * time.Second

// retryDirect probes the direct route for as long as p is bridged.
func (t *Table) retryDirect(p *peer) {
	if p.route.State != Bridged {
		return
	}
	t.after(p, directEvery, func() {
		t.retryDirect(p)
		t.probe(p, "", func(a Answer) {
			if a != NoAnswer && p.route.State == Bridged {
				t.setRoute(p, Route{})
				t.reset(p, Drain)
			}
		})
		// Without this ping, an idle link to a peer that has stopped would stay bridged forever.
		t.net.Ping(p.addr)
	})
}
