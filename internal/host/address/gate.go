package address

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/chordkv/chord/node"
)

const (
	// surveyFor is how long the result of a survey is reused. A refused guest asks again every second.
	surveyFor = 5 * time.Second
	// surveyTimeout leaves time for the response to the guest.
	surveyTimeout = 8 * time.Second
	// unknownReleaseFor is how long a silent server of an unknown release keeps guests out, as it delays a new data format.
	unknownReleaseFor = time.Hour
	// handshakeFor is how long a handshake counts although the server is not among the known ones. A new server needs
	// some time to become known.
	handshakeFor = 5 * time.Minute
)

// Gate admits a ring's first guest only when every member can call guests.
type Gate struct {
	known func() []string

	surveying *semaphore.Weighted // guards the next three fields
	surveyed  time.Time
	verdict   error
	silent    map[string]time.Time // since when each member has failed to respond

	mu       sync.Mutex
	upgraded map[string]time.Time // the last handshake of each server that can call guests
}

// NewGate returns a gate. known returns the addresses of the servers that this one has recently seen.
func NewGate(known func() []string) *Gate {
	return &Gate{known: known, surveying: semaphore.NewWeighted(1), upgraded: map[string]time.Time{}}
}

// Greeted notes a server's release, so that the server does not keep guests out if it is down later.
func (g *Gate) Greeted(addr string, h *node.Hello) {
	g.mu.Lock()
	defer g.mu.Unlock()
	maps.DeleteFunc(g.upgraded, func(other string, at time.Time) bool {
		return other == addr || time.Since(at) > handshakeFor && !slices.Contains(g.known(), other)
	})
	if h.KnowsGuests {
		g.upgraded[addr] = time.Now()
	}
}

func (g *Gate) isUpgraded(addr string) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return !g.upgraded[addr].IsZero()
}

// check returns why the ring cannot have guests yet, or nil.
func (g *Gate) check(ctx context.Context, r Ring) error {
	if err := g.surveying.Acquire(ctx, 1); err != nil {
		return err
	}
	defer g.surveying.Release(1)
	if g.verdict != nil && time.Since(g.surveyed) < surveyFor {
		return g.verdict // an admission is not reused, because an older server may have joined since
	}
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	g.verdict = g.survey(ctx, r)
	g.surveyed = time.Now()
	return g.verdict
}

func (g *Gate) survey(ctx context.Context, r Ring) (verdict error) {
	members, err := r.Members(ctx)
	if err != nil {
		return fmt.Errorf("cannot check whether all peers are upgraded: %w", err)
	}
	silent := map[string]time.Time{}
	for _, h := range r.Greet(ctx, members) {
		switch {
		case h.Err == nil && !h.KnowsGuests:
			verdict = fmt.Errorf("%s runs an older release; upgrade all peers", h.Asked)
		case h.Err != nil && !g.isUpgraded(h.Asked):
			since, known := g.silent[h.Asked]
			if !known {
				since = time.Now()
			}
			silent[h.Asked] = since
			if verdict == nil && time.Since(since) < unknownReleaseFor {
				verdict = fmt.Errorf("%s does not respond, and may run an older release; start that peer, or wait for an hour", h.Asked)
			}
		}
	}
	g.silent = silent
	return verdict
}
