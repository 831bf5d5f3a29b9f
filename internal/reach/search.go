package reach

import (
	"slices"
	"time"
)

// Every server that calls a silent peer starts a search, and most silent peers are merely paused. A probe through each
// possible bridge would then greet the peer with hundreds of new connections. A search therefore probes through only a
// few bridges. It asks the others to check the peer, which needs no new connection, and probes through one of those only
// if it reaches the peer while this server still does not. Under load, it checks before every such probe.

const (
	// firstBridges is the number of bridges through which a search probes without a check.
	firstBridges = 2
	// checkSteps is the time for the two round trips of a check. The verdict waits that much longer for a probe that has
	// followed a check.
	checkSteps = 2
)

// search is the state of the probes that look for a working route to a silent peer.
type search struct {
	since   time.Duration // when the silence began
	alive   bool          // the current route answered on a new connection
	broken  bool          // the current route failed outright, so there is no point in waiting for it
	found   bool          // another route answered
	another string        // the bridge of that route; empty if it is the direct route

	extraSteps int // by which the verdict is postponed; see checkSteps
}

// startSearch probes p directly and through other servers. All possible bridges ping p, so they notice its failure
// before their own calls do.
func (t *Table) startSearch(p *peer) {
	s := &search{since: p.silence.since}
	p.silence.search = s
	s.broken = !t.canBridge(p.route.Via, p)
	t.probe(p, "", func(a Answer) { t.searched(p, s, "", a) })
	if !p.reportedDead || p.route.State != Direct {
		t.askBridges(p, s)
		return
	}
	t.after(p, t.step(p), func() {
		if !s.broken && t.needsBridge(p, s) { // otherwise the peer has crashed; see crash.go
			t.askBridges(p, s)
		}
	})
}

// askBridges begins the part of a search that involves other servers.
func (t *Table) askBridges(p *peer, s *search) {
	bridges := t.searchBridges(p)
	if !s.broken && p.route.Via != "" && !slices.Contains(bridges, p.route.Via) { // the choice of bridges changes in a large ring
		bridges = append(bridges, p.route.Via)
	}
	for i, via := range bridges {
		if i < firstBridges && !t.backsOff(p) || via == p.route.Via {
			t.probe(p, via, func(a Answer) { t.searched(p, s, via, a) })
		} else {
			t.check(p, via, func() { t.checked(p, s, via) })
		}
	}
}

// searched handles the result of one probe of a search.
func (t *Table) searched(p *peer, s *search, via string, a Answer) {
	if via == "" && a != NoAnswer {
		t.wasAlive(p, min(t.net.Now()-s.since, 2*probeTimeout)-probeRoundTrips*p.roundTrip)
	}
	if p.route.State == Down && a != NoAnswer {
		t.regain(p, via) // the answer came after the verdict
		return
	}
	ofCurrentSilence := p.silence != nil && s == p.silence.search
	if s != p.afterFailure && !ofCurrentSilence {
		return
	}
	present := via == p.route.Via
	switch {
	case present && a == NoAnswer:
		s.broken = true
	case present:
		s.alive = true
	case a != NoAnswer && (!s.found || via == ""):
		s.found, s.another = true, via
	}
	if s.broken && s.found && t.canBridge(s.another, p) {
		t.reroute(p, s.another)
	}
}

// checked handles the report that the server via reaches p. The first such server is tried at once, and the others if
// that has not helped after a step.
func (t *Table) checked(p *peer, s *search, via string) {
	try := func() {
		if t.needsBridge(p, s) && t.canBridge(via, p) {
			s.extraSteps = checkSteps
			t.probe(p, via, func(a Answer) { t.searched(p, s, via, a) })
		}
	}
	if s.extraSteps == 0 {
		try()
	} else {
		t.after(p, t.step(p), try)
	}
}

// needsBridge reports whether a search is still without a working route to p.
func (t *Table) needsBridge(p *peer, s *search) bool {
	switch {
	case p.route.State == Down:
		return true
	case s.alive || s.found:
		return false
	case s == p.afterFailure:
		return true
	case p.silence == nil || s != p.silence.search:
		return false
	}
	received, _ := t.net.Traffic(p.addr)
	return received == p.silence.received
}

// check is Network.Check with a callback that runs under the lock, and only if via reaches p.
func (t *Table) check(p *peer, via string, reached func()) {
	t.net.Check(p.addr, via, probeTimeout, func(a Answer) {
		t.mu.Lock()
		defer t.mu.Unlock()
		if a != NoAnswer {
			reached()
		}
	})
}
