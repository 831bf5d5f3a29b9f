package reach

import (
	"time"

	"github.com/chordkv/chord/internal/contract/lateness"
)

// On an overloaded machine or network, many healthy peers are silent for a while. Searches and verdicts then add
// probes, reconnections and elections to the load that has caused them, and the ring might never recover.
//
// A server therefore remembers the longest recent silences of peers that turned out to be alive, and lengthens all its
// steps until such a silence no longer starts a search. It does not use an average, because most responses stay fast
// under overload while a few take seconds.

const (
	// minCongestedSilence keeps the short bursts of work in a failover from slowing down the next one.
	minCongestedSilence = 600 * time.Millisecond
	congestionHalfLife  = 5 * time.Second
	// recursWithin is how soon after overlapping silences the next ones must begin to indicate congestion.
	recursWithin = 5 * time.Second
	// searchingFor is long enough for the measurement of lateness to follow a burst of load.
	searchingFor = 3 * time.Second
	// maxCongestedStep is so long that calls end by their own timeouts before a search begins.
	maxCongestedStep = 2 * time.Second
)

// congestion holds the longest recent silence, and the longest recent silence of any other peer. Only the second one
// lengthens the steps, because a single slow peer does not indicate congestion, and must not delay the verdict on
// another peer.
type congestion struct {
	longest, second time.Duration
	of              *peer         // the peer with the longest silence
	at              time.Duration // the time up to which decay has been applied
	ended           time.Duration // when the latest silence ended
	firstOverlap    time.Duration // when the first of the recent overlaps of two silences was seen; 0 if none was

	// The latest search; see Table.suspectsBurst.
	searched      *peer
	search        *search
	searchedUntil time.Duration
}

// decay shortens the silences for the time that has passed.
func (c *congestion) decay(now time.Duration) {
	const tick = congestionHalfLife / 5 // five ticks of one eighth each roughly halve a value
	for ; c.longest > minStep && now-c.at >= tick; c.at += tick {
		c.longest -= c.longest / 8
		c.second -= c.second / 8
	}
	if c.longest <= minStep {
		c.at = now
	}
}

// wasAlive records a silence of p after which p turned out to be alive.
//
// Congestion begins only if the silences of two peers overlap, and if that soon happens again. Servers that pause one
// after the other, or together but only once, are not overloaded, and must not delay the next failover. Once the steps
// are long, few silences are measured at all, so each of them counts.
func (t *Table) wasAlive(p *peer, silence time.Duration) {
	if silence < minCongestedSilence {
		return
	}
	c, now := &t.congestion, t.net.Now()
	began := now - silence - probeRoundTrips*p.roundTrip
	overlaps := began <= c.ended && p != c.of
	if overlaps && (c.firstOverlap == 0 || began > c.firstOverlap+recursWithin) {
		c.firstOverlap = now
	}
	recurs := overlaps && began > c.firstOverlap
	if !recurs && !t.congested() {
		c.longest, c.of = c.second, p // the silence replaces the longest one, and so does not lengthen the steps
	}
	c.decay(now)
	c.ended = now
	switch {
	case p == c.of:
		c.longest = max(c.longest, silence)
	case silence > c.longest:
		c.longest, c.second, c.of = silence, c.longest, p
	default:
		c.second = max(c.second, silence)
	}
}

// congestedStep returns the shortest step that the recent silences allow.
func (t *Table) congestedStep() time.Duration {
	if t.congestion.second <= minStep {
		return 0
	}
	t.congestion.decay(t.net.Now())
	return min(t.congestion.second/2, maxCongestedStep)
}

// congested reports whether congestion has made the steps longer than maxStep.
func (t *Table) congested() bool { return t.congestedStep() > maxStep }

// graceStep returns what each step adds because this server or p runs late, so that a verdict adds the whole grace.
func (t *Table) graceStep(p *peer) time.Duration { return t.net.Grace(p.addr) / verdictAfter }

// backsOff reports whether load is a likely cause of p's silence, so that probes must add as little to it as possible.
func (t *Table) backsOff(p *peer) bool {
	return t.suspectsBurst(p) || t.congested() || t.net.Grace(p.addr) >= lateness.MinWarning
}

// suspectsBurst reports whether another peer has just been silent too. A burst of load makes many peers silent well before
// any measurement shows it, so in a large ring, one search postpones and narrows the next ones. That must not delay a
// bridge. It therefore ends when the search has found a cut link, and does not apply to a distant peer, for which a late
// search would end after the verdict.
func (t *Table) suspectsBurst(p *peer) bool {
	c := &t.congestion
	if !t.manyPeers() || c.searched == p || t.net.Now() >= c.searchedUntil {
		return false
	}
	cutLink := c.search.found && !c.search.alive
	return !cutLink && p.roundTrip <= localRoundTrip
}

// manyPeers reports whether the ring is so large that the searches of all its servers can overload it by themselves.
func (t *Table) manyPeers() bool { return len(t.peers) > maxBridges }

// overloaded reports whether even a healthy p may fail to accept a connection in time.
func (t *Table) overloaded(p *peer) bool { return t.congested() || t.graceStep(p) > maxStep }
