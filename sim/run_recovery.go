package sim

import (
	"slices"
	"time"
)

// recovery measures Result.Healed. It only inspects the servers, so it does not change the run.
type recovery struct {
	since     time.Duration // the last start or end of a fault, departure, or start of a join
	next      time.Duration // when to inspect the ring again; forever once it has recovered
	recovered time.Duration // when that was
}

// disturbed restarts the clock.
func (r *runner) disturbed() {
	r.recovery = recovery{since: r.w.now, next: r.w.now + time.Second}
}

// watchRecovery runs after each step. An inspection visits all nodes, so it happens at most once per second.
func (r *runner) watchRecovery() {
	c, now := &r.recovery, r.w.now
	if now < c.next || len(r.faults.ends) > 0 {
		return
	}
	c.next = now + max(time.Second, (now-c.since)/50)
	r.checker.scan() // without checks, the checker does not follow the views by itself
	replaying := func(h *Host) bool { return h.replaying() != nil }
	if r.checker.ideal() == nil && r.checker.settled() == nil && r.w.damagedHost() == nil && !slices.ContainsFunc(r.w.hosts, replaying) {
		c.next, c.recovered = forever, now
	}
}

// took returns the time to recover, given a time by which the ring had certainly recovered. The result is positive,
// because 0 means that there was no recovery.
func (c *recovery) took(latest time.Duration) time.Duration {
	if c.next == forever {
		latest = min(latest, c.recovered)
	}
	return max(latest-c.since, 1)
}
