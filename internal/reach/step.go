package reach

import "time"

// All waits are multiples of a step, which is one and a half round trips within these limits. A verdict therefore takes
// 0.4 s in a data center, and 1.5 s between continents.
const (
	minStep = 50 * time.Millisecond
	maxStep = 190 * time.Millisecond
)

const (
	// A verdict was wrong if the silent peer answers within wrongWithin. The step then doubles for doubledFor.
	wrongWithin  = time.Second
	doubledFor   = time.Minute
	maxDoublings = 2 // enough to raise minStep to maxStep
)

// Answered records the round trip of a call that the peer could answer immediately.
//
// The estimate follows a shorter round trip at once and a longer one slowly. Such calls are rare in a stable ring, so a
// single late response would otherwise delay failovers for minutes.
func (t *Table) Answered(addr string, roundTrip time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.peer(addr)
	p.reportedDead = false // the report may have concerned a former server at the address
	roundTrip = min(max(roundTrip, 1), 2*maxStep)
	t.noteQueue(p, roundTrip)
	first := p.roundTrip == 0
	if first || roundTrip < p.roundTrip {
		p.roundTrip = roundTrip
	} else if t.net.Now() >= p.busyUntil { // a queue must not affect the steps after the transfer
		p.roundTrip += (roundTrip - p.roundTrip) / 8
	}
	if first && p.route.State == Direct && p.silence != nil {
		p.epoch++ // cancels the current step, which assumed the most distant peer
		t.listen(p)
	}
}

// LongestRoundTrip returns the estimated round trip to the most distant peer that can be called.
func (t *Table) LongestRoundTrip() (longest time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, p := range t.peers {
		if p.route.State.Usable() {
			longest = max(longest, p.roundTrip)
		}
	}
	return longest
}

// step returns the unit of all waits for p.
func (t *Table) step(p *peer) time.Duration {
	return max(t.usualStep(p)+t.graceStep(p), t.congestedStep())
}

// usualStep returns the step that the round trips to p suggest.
func (t *Table) usualStep(p *peer) time.Duration {
	if p.roundTrip == 0 || t.net.Now() < p.queuedUntil {
		return maxStep
	}
	if p.doublings > 0 && t.net.Now() >= p.doubledUntil {
		p.doublings = 0
	}
	return min(max(p.roundTrip*3/2, minStep)<<p.doublings, maxStep)
}

// doubleStep makes the next verdicts on p take longer.
func (t *Table) doubleStep(p *peer) {
	p.doublings = min(p.doublings+1, maxDoublings)
	p.doubledUntil = t.net.Now() + doubledFor
}
