package reach

import "time"

const (
	// probeTimeout allows for a TLS handshake through a bridge, which takes about seven round trips.
	probeTimeout = 3 * time.Second
	// probeRoundTrips is how long a direct probe normally takes: TCP, TLS, HTTP/2 and the call.
	probeRoundTrips = 4
	// The pause between two rounds of probes is at least minPauseSteps, and grows to maxPause as an outage lasts.
	minPauseSteps = 4
	maxPause      = 500 * time.Millisecond
	// The pause is also at least a multiple of the time since the last call to or from the peer. The multiple is larger
	// if there has been no call since the verdict, because such a peer has most likely left the ring.
	idleBackoff   = 2
	unusedBackoff = 6
	// neededFor is how long the rounds stay frequent after a call.
	neededFor = time.Second
	// forgetAfter is how long an outage is tracked after this server last tried to call the peer, or the peer called.
	// A later call to the peer is sent as usual, and leads to a new verdict.
	forgetAfter = 30 * time.Second
	// bridgesPerRound is the number of bridges that a round of probes tries, in rotation. A round tries all bridges if
	// the peer is known to be running.
	bridgesPerRound = 2
	// The first earlyRounds rounds all try bridges. After that, only one in every earlyRounds rounds does. These later
	// rounds are only a fallback, because a server tries its bridges whenever it regains a link; see regain.
	earlyRounds = 5
)

// outage is the state of a peer that is down or refuses calls.
type outage struct {
	silent        bool          // the peer was declared down only for its silence, without a failed connection
	needed        time.Duration // when this server last tried to call the peer, or the peer called
	probed        time.Duration // when the last round of probes began
	rejected      time.Duration // when a direct probe last failed at once; 0 if none has
	rejectedProbe time.Duration // when that probe began
	rounds        int
	bridged       int  // rounds that have tried bridges
	roundDue      bool // see probeNow
	bridgesDue    bool // see tryBridgesSoon
	inbound
}

// restarted reports whether the peer's address used to reject connections, but has not rejected the latest probe.
func (o *outage) restarted() bool { return o.rejected != 0 && o.probed > o.rejected }

// neededSinceVerdict reports whether there has been a call in either direction since the outage began.
func (p *peer) neededSinceVerdict() bool { return p.outage.needed > p.since }

// lose makes calls to p fail at once, and starts to probe it.
func (t *Table) lose(p *peer, route Route, silent bool) {
	t.setRoute(p, route)
	p.outage = outage{silent: silent, needed: p.since}
	t.reset(p, Fail)
	t.ring.Lost(p.addr)
	t.nextRound(p)
}

// regain ends the outage of p.
func (t *Table) regain(p *peer, via string) {
	if p.outage.silent && via == "" && t.net.Now()-p.since < wrongWithin {
		t.doubleStep(p)
	}
	t.setRoute(p, routeVia(via))
	t.ring.Back(p.addr)
	t.retryDirect(p)
	// If this server was the isolated one, its other peers are now reachable too, either directly or through p.
	for _, other := range t.indirect() {
		if !other.route.State.Usable() {
			t.probeNow(other)
			t.tryBridgesSoon(other)
		}
	}
}

// tryBridgesSoon tries all bridges to a peer that is down or refuses calls, after a short delay. The delay lets a
// direct probe succeed first. It also merges the many requests that arise when a partition ends into one attempt.
//
// A peer that refuses calls is included because its current route may no longer work, and because the probes show the
// peer that this server is running.
func (t *Table) tryBridgesSoon(p *peer) {
	if p.outage.bridgesDue {
		return
	}
	p.outage.bridgesDue = true
	t.after(p, 2*t.step(p), func() {
		p.outage.bridgesDue = false
		for _, via := range t.bridges(p) {
			t.probeDown(p, via)
		}
	})
}

// nextRound schedules the next round of probes. Rounds become rare if there are no calls to the peer, for example
// because it has left the ring.
func (t *Table) nextRound(p *peer) {
	now := t.net.Now()
	idle := now - p.outage.needed
	backoff := unusedBackoff * idle
	if p.neededSinceVerdict() {
		// An isolated server calls its peers only for elections, which are a second or more apart.
		backoff = idleBackoff * (idle - neededFor)
	}
	pause := max(minPauseSteps*t.step(p), min((now-p.since)/4, maxPause), backoff)
	pause = min(pause, p.outage.needed+forgetAfter-now)
	t.after(p, pause, func() {
		if t.net.Now()-p.outage.needed >= forgetAfter || t.crashedUnneeded(p) {
			t.forgetOutage(p)
			return
		}
		t.probeRound(p)
		t.nextRound(p)
	})
}

// needed records a call that was not sent because of the outage. If the last round of probes is old, it starts a new
// one.
func (t *Table) needed(p *peer) {
	now := t.net.Now()
	p.outage.needed = now
	if now-max(p.outage.probed, p.since) > max(maxPause, minPauseSteps*t.step(p)) {
		t.probeRound(p)
	}
}

// probeNow starts an extra round of probes. If the last round is less than a step old, the extra round is delayed but
// not skipped, because the last round may have begun just before the link recovered. Waiting for the next regular round
// would leave this link down while the others are already back.
func (t *Table) probeNow(p *peer) {
	wait := p.outage.probed + t.step(p) - t.net.Now()
	switch {
	case wait <= 0:
		t.probeRound(p)
	case !p.outage.roundDue:
		p.outage.roundDue = true
		t.after(p, wait, func() {
			p.outage.roundDue = false
			t.probeRound(p)
		})
	}
}

// probeRound probes a peer that is down or refuses calls. Every probe opens a new connection, because TCP's
// retransmission backoff makes an old connection slow to notice a recovery.
func (t *Table) probeRound(p *peer) {
	needed := p.neededSinceVerdict() && p.outage.needed >= p.outage.probed
	p.outage.probed = t.net.Now()
	p.outage.rounds++
	if p.route.State == Refused {
		t.probeRefuser(p)
		return
	}
	t.probeDown(p, "")
	calling := p.outage.calling(t.net.Now())
	tryBridges := calling || p.outage.rounds <= earlyRounds || p.outage.rounds%earlyRounds == 0
	if !needed || !tryBridges {
		return
	}
	// The direct probe gets a head start, so that a peer that has returned is not bridged.
	p.outage.bridged++
	round := p.outage.bridged
	t.after(p, t.step(p), func() {
		bridges := t.bridges(p)
		tries := min(bridgesPerRound, len(bridges))
		if calling {
			tries = len(bridges)
		}
		for i := range tries {
			t.probeDown(p, bridges[(round*bridgesPerRound+i)%len(bridges)])
		}
	})
}

// probeDown probes a peer that is down. A refusal ends the outage too. Otherwise two servers that have declared each
// other down would each wait for the other to accept calls first.
func (t *Table) probeDown(p *peer, via string) {
	began := t.net.Now()
	t.probe(p, via, func(a Answer) {
		if p.route.State != Down {
			return
		}
		now := t.net.Now()
		switch {
		case a != NoAnswer:
			t.regain(p, via)
		case via == "" && now-began < t.step(p):
			p.outage.rejected, p.outage.rejectedProbe = now, began
		}
	})
}

// probeRefuser finds out whether a peer still refuses calls, and whether it still answers.
func (t *Table) probeRefuser(p *peer) {
	epoch := p.epoch
	via := p.route.Via
	answered := false
	t.probe(p, via, func(a Answer) {
		answered = a != NoAnswer
		if a == Accepts && p.epoch == epoch {
			t.regain(p, via)
		}
	})
	t.after(p, verdictAfter*t.step(p), func() {
		if !answered {
			t.lose(p, Route{State: Down}, false)
			t.probeRound(p)
			// No search has preceded this verdict, and the peer may be unreachable only by its present route.
			t.tryBridgesSoon(p)
		}
	})
}

// probe is Network.Probe with a callback that runs under the lock. While the Table backs off, a probe in flight on the same
// route answers for the new one, because further handshakes would only delay it.
func (t *Table) probe(p *peer, via string, done func(Answer)) {
	backsOff := t.backsOff(p)
	if backsOff {
		if p.probes == nil {
			p.probes = make(map[string][]func(Answer))
		}
		p.probes[via] = append(p.probes[via], done)
		if len(p.probes[via]) > 1 {
			return
		}
	}
	t.net.Probe(p.addr, via, probeTimeout+t.net.Grace(p.addr), func(a Answer) {
		t.mu.Lock()
		defer t.mu.Unlock()
		if !t.canBridge(via, p) { // the route to the bridge has changed meanwhile
			a = NoAnswer
		}
		waiting := []func(Answer){done}
		if backsOff {
			waiting = p.probes[via]
			delete(p.probes, via)
		}
		for _, done := range waiting {
			done(a)
		}
	})
}
