package relay

import (
	"maps"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/base/network"
	"github.com/chordkv/chord/ring"
)

const (
	// wantedRelays is the number of relays at which a guest stays registered.
	wantedRelays = 3
	// AskedRelays is the number of servers at which a caller looks for a guest. It exceeds wantedRelays, because the two
	// may not know or reach the same servers.
	AskedRelays = 8

	// The pause before a server is asked again doubles with each failure. It stays short while the guest has no relay.
	minRetry      = 250 * time.Millisecond
	maxUrgentWait = time.Second
	maxRetry      = 8 * time.Second
)

// Rank returns the reachable servers among addrs, in the order in which they relay for a guest. This is rendezvous
// hashing: the guest and its callers compute the same order, so no directory of relays is needed, and different guests
// prefer different relays.
func Rank(guest string, addrs []string) []string {
	scores := make(map[string]ring.ID, len(addrs))
	for _, addr := range addrs {
		if !network.IsGuest(addr) {
			scores[addr] = ring.Hash([]byte(guest + " " + addr))
		}
	}
	return slices.SortedFunc(maps.Keys(scores), func(a, b string) int { return scores[a].Compare(scores[b]) })
}

// candidate is what a guest knows about a possible relay.
type candidate struct {
	stop       func() // ends the running attempt or registration; nil if there is none
	registered bool
	advertised string // the server's own address, if it was called by another one
	failures   int    // since the last registration
	failed     time.Time
	err        error
}

// due reports whether the candidate should be asked again. urgent means that the guest has no relay.
func (c *candidate) due(urgent bool) bool {
	longest := maxRetry
	if urgent {
		longest = maxUrgentWait
	}
	return c.stop == nil && time.Since(c.failed) >= min(minRetry<<min(c.failures, 8), longest)
}

// choose starts and ends registrations, so that the guest uses the first relays in the order of Rank that accept it.
func (l *Listener) choose() {
	addrs := slices.Clone(l.cfg.Candidates())
	l.mu.Lock()
	defer l.mu.Unlock()
	urgent := true
	for addr, c := range l.candidates {
		urgent = urgent && !c.registered
		if c.stop != nil { // a relay stays a candidate even if the ring forgets it
			addrs = append(addrs, addr)
		}
		if c.advertised != "" {
			addrs = append(addrs, c.advertised)
		}
	}
	maps.DeleteFunc(l.candidates, func(addr string, _ *candidate) bool { return !slices.Contains(addrs, addr) })
	registered, expected := 0, 0
	for _, addr := range Rank(l.cfg.Guest, addrs) {
		c := l.candidates[addr]
		if c == nil {
			c = new(candidate)
			l.candidates[addr] = c
		}
		switch {
		case registered == wantedRelays && c.stop != nil:
			c.stop()
		case registered+expected < wantedRelays && c.due(urgent):
			l.start(addr, c)
		}
		switch {
		case c.registered && registered < wantedRelays:
			registered++
		case c.stop != nil && c.failures == 0: // the retries of a dead server must not hold up the next one
			expected++
		}
	}
}
