package upgrade

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/chordkv/chord/internal/base/pace"
)

const (
	// checkInterval is the time between checks while a server is old or down, or the upgrade is incomplete.
	checkInterval = time.Second
	// minCheckInterval lets one check handle a burst of hints.
	minCheckInterval = 100 * time.Millisecond
	// surveyInterval is the time between surveys that a server has failed to respond to.
	surveyInterval = 10 * time.Second
	// maxRetryInterval limits the backoff for a server that is down.
	maxRetryInterval = 30 * time.Second

	maxRetries    = 4  // handshakes per check with servers that are old or down
	maxHandshakes = 32 // concurrent handshakes
)

// Run keeps the Tracker up to date until ctx ends. The server must be a member of its ring.
func (t *Tracker) Run(ctx context.Context) {
	var draining sync.WaitGroup
	defer draining.Wait()
	draining.Go(func() { t.drain(ctx) })
	for ctx.Err() == nil {
		t.Check(ctx)
		var next <-chan time.Time
		if t.unfinished() {
			next = time.After(checkInterval + t.ring.Backoff())
		}
		pace.Pause(ctx, minCheckInterval, nil)
		select {
		case <-next:
		case <-t.wake:
		case <-ctx.Done():
		}
	}
}

// unfinished reports whether another check is needed even without a hint.
func (t *Tracker) unfinished() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, p := range t.peers {
		if !p.silent.IsZero() {
			return true
		}
	}
	return !t.Complete() || !t.Step().Stable()
}

// Check brings the Tracker up to date once. The server must be a member of its ring.
func (t *Tracker) Check(ctx context.Context) {
	t.greet(ctx, t.due())
	if t.unconfirmed() {
		t.confirm(ctx)
	}
	t.advance(ctx)
}

// confirm tries to establish that the upgrade is complete.
func (t *Tracker) confirm(ctx context.Context) {
	if known := t.ring.Known(); len(known) > 0 {
		t.greet(ctx, []string{known[rand.N(len(known))]})
	}
	if t.unconfirmed() && !time.Now().Before(t.surveyAt) && t.ring.Surveys() {
		t.survey(ctx)
	}
}

// unconfirmed reports whether the upgrade may be complete, but is not known to be.
func (t *Tracker) unconfirmed() bool {
	s := t.state.Load()
	return !s.Complete && len(s.Old) == 0
}

// due returns all addresses with hints, and a few of those whose server is old or down.
func (t *Tracker) due() (addrs []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	var retries []string
	for addr, p := range t.peers {
		switch {
		case p.hinted:
			p.hinted, addrs = false, append(addrs, addr)
		case p.silent.IsZero():
			if p.release == old && time.Since(p.asked) >= checkInterval {
				retries = append(retries, addr)
			}
		case !p.gone() && time.Since(p.asked) >= min(max(time.Since(p.silent)/10, checkInterval), maxRetryInterval):
			retries = append(retries, addr)
		}
	}
	slices.SortFunc(retries, func(a, b string) int { return t.peers[a].asked.Compare(t.peers[b].asked) })
	return append(addrs, retries[:min(len(retries), maxRetries)]...)
}

// greet performs handshakes and publishes the result.
func (t *Tracker) greet(ctx context.Context, addrs []string) {
	confirmed := false
	for batch := range slices.Chunk(addrs, maxHandshakes) {
		began := time.Now()
		for _, g := range t.ring.Greet(ctx, batch) {
			t.record(&g, began)
			confirmed = confirmed || g.Err == nil && g.Member && g.RingUpgraded
		}
	}
	t.publish(confirmed)
}

// survey completes the upgrade if all members are known to be upgraded.
func (t *Tracker) survey(ctx context.Context) {
	members, err := t.ring.Members(ctx)
	if err != nil {
		return
	}
	t.greet(ctx, t.unverified(members))
	if len(t.unverified(members)) == 0 {
		t.publish(true)
	} else if ctx.Err() == nil {
		t.surveyAt = time.Now().Add(surveyInterval)
	}
}

// unverified returns those of the addresses whose server may be old.
func (t *Tracker) unverified(addrs []string) []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(addrs), func(addr string) bool {
		p := t.peers[addr]
		return p != nil && (p.release == current || p.gone())
	})
}
