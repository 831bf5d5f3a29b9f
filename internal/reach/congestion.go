package reach

import "time"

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
	// maxCongestedStep is so long that calls end by their own timeouts before a search begins.
	maxCongestedStep = 2 * time.Second
)

// congestion holds the longest silence, and the longest of any other peer. Only the second counts, because a single
// slow peer is no congestion, and must not delay the verdict on another.
type congestion struct {
	longest, second time.Duration
	of              *peer         // that had the longest silence
	at              time.Duration // up to which the silences have decayed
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

// wasAlive records a silence of p that did not mean a failure.
func (t *Table) wasAlive(p *peer, silence time.Duration) {
	if silence < minCongestedSilence {
		return
	}
	c := &t.congestion
	c.decay(t.net.Now())
	switch {
	case p == c.of:
		c.longest = max(c.longest, silence)
	case silence > c.longest:
		c.longest, c.second, c.of = silence, c.longest, p
	default:
		c.second = max(c.second, silence)
	}
}

// ranLate records that a timer for p was late. A response passes the same queue several times, so it may take that much
// longer. A timer that is later than maxLateness shows a pause, which says nothing about the load.
func (t *Table) ranLate(p *peer, late time.Duration) {
	const passes, maxLateness = 4, time.Second
	if late < maxLateness {
		t.wasAlive(p, passes*late)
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

// congested reports whether congestion has made the steps longer than any round trip does.
func (t *Table) congested() bool { return t.congestedStep() > maxStep }
