package sim

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// This file implements Checks.Serves, the only check of liveness that applies during faults. It sends its own requests,
// called canaries, so that its verdict does not depend on the rates, keys and retries of the workload.

const (
	canaryKeys     = 64
	canaryInterval = 50 * time.Millisecond
	canaryTimeout  = 4500 * time.Millisecond // as for a Redis command
	ballotInterval = 500 * time.Millisecond  // between two samples of the ballots

	// maxElections is how often a key's ballot may change while nothing else does. A key may return to its owner, and
	// its replica set changes when the grace period of a failed server ends.
	maxElections = 4
)

// servesCheck is the state of Checks.Serves. It divides a run into periods, in which no fault starts or ends, and no
// server joins or stops.
type servesCheck struct {
	r       *runner
	bound   time.Duration
	rand    *Rand
	keys    []canaryKey
	waiting []*canary

	since     time.Duration // start of the period
	judged    bool          // the period has outlasted the bound, and the check has applied to a canary since
	active    time.Duration // total length of the earlier periods that were judged
	connected *connectivity // nil until the period needs it
}

type canaryKey struct {
	name      []byte
	id        ring.ID
	ballot    node.Ballot // the newest at the last sample
	elections int         // changes of the ballot since the bound passed in this period
}

// canary is a request that has not succeeded yet.
type canary struct {
	from  *Host
	key   *canaryKey
	op    node.Op
	began time.Duration
}

func newServesCheck(r *runner) *servesCheck {
	s := &servesCheck{r: r, bound: r.s.Checks.Serves, rand: NewRand(r.s.Seed, "canaries", 0), keys: make([]canaryKey, canaryKeys)}
	for i := range s.keys {
		name := []byte("canary-" + strconv.Itoa(i))
		s.keys[i] = canaryKey{name: name, id: r.s.placement().Of(name)}
	}
	return s
}

func (s *servesCheck) start() {
	s.every(canaryInterval, func() {
		s.checkWaiting()
		s.send()
	})
	s.every(ballotInterval, s.checkBallots)
}

// every calls f periodically until the faults end, but not while the check is suspended.
func (s *servesCheck) every(interval time.Duration, f func()) {
	s.r.w.At(s.r.w.now+interval, func() {
		if s.r.calm {
			return
		}
		if !s.suspended() {
			f()
		}
		s.every(interval, f)
	})
}

func (s *servesCheck) suspended() bool {
	return s.r.faults.unbearable > 0 || s.r.w.net.loss > 0 || s.r.w.net.duplicate > 0
}

// changed starts a new period.
func (s *servesCheck) changed() {
	s.active = s.coverage().Active
	s.since, s.judged, s.connected = s.r.w.now, false, nil
	for i := range s.keys {
		s.keys[i].elections = 0
	}
}

func (s *servesCheck) coverage() Coverage {
	c := Coverage{CoverServes, s.active, s.r.w.now}
	if s.judged {
		c.Active += s.r.w.now - s.since
	}
	return c
}

// settled reports whether the ring has had the time to adapt to the last change.
func (s *servesCheck) settled() bool { return s.r.w.now-s.since >= s.bound }

// due reports whether a key must be served through a host.
func (s *servesCheck) due(from *Host, key *canaryKey) bool {
	if s.connected == nil {
		s.connected = s.r.connectivity()
	}
	return s.connected.hasQuorum(s.r.checker, from.Number(), key.id)
}

// send starts a put or a get of a random key through a random server.
func (s *servesCheck) send() {
	members := s.r.members
	if len(members) == 0 {
		return
	}
	c := &canary{from: s.r.w.Host(members[s.rand.IntN(len(members))]), key: &s.keys[s.rand.IntN(len(s.keys))], began: s.r.w.now}
	c.op = node.Op{Kind: node.OpGet, Key: c.key.name}
	if s.rand.chance(0.5) {
		c.op.Kind, c.op.Value = node.OpPut, strconv.AppendInt(nil, int64(c.began), 10)
	}
	if s.due(c.from, c.key) {
		s.judged = s.judged || s.settled()
		c.from.Go(func() { s.perform(c) })
	}
}

// perform repeats a canary until it succeeds. Each round is one command of a client, with the retries of a frontend.
func (s *servesCheck) perform(c *canary) {
	s.waiting = append(s.waiting, c)
	defer func() { s.waiting = slices.DeleteFunc(s.waiting, func(other *canary) bool { return other == c }) }()
	w := s.r.w
	// Bound: the end of the faults.
	for !s.r.calm && s.due(c.from, c.key) {
		began := w.now
		ctx, cancel := w.withTimeout(context.Background(), canaryTimeout)
		f := s.r.frontend(c.from.Number())
		_, _, err := f.settle(ctx, f.do, c.op, !c.op.Reads())
		cancel()
		if err == nil {
			return
		}
		if began >= s.since+s.bound && !s.r.calm && !s.suspended() && s.due(c.from, c.key) {
			s.report(c, fmt.Sprintf("failed with %q", err))
		}
		_ = hostRuntime{c.from}.Sleep(context.Background(), canaryInterval) // the context never ends
	}
}

// checkWaiting reports a canary that has waited for too long within the period.
func (s *servesCheck) checkWaiting() {
	for _, c := range s.waiting {
		if s.r.w.now > max(c.began, s.since)+s.bound && s.due(c.from, c.key) {
			s.report(c, fmt.Sprintf("was not served within %v", s.bound))
		}
	}
}

func (s *servesCheck) report(c *canary, what string) {
	d := s.connected.newestPromise(s.r.checker, c.from.Number(), c.key.id)
	s.r.checker.report(CheckServes, fmt.Sprintf("a %v of %q (position %s) through %s, begun at %v, %s, although that server has reached a majority of the replicas %s since %v",
		c.op.Kind, c.key.name, c.key.id.Short(), c.from.Addr(), c.began, what, addrsOf(hostsOf(d.Group)), s.since), append(hostsOf(d.Group), c.from.Number())...)
}

// checkBallots reports a key whose owners keep deposing each other.
func (s *servesCheck) checkBallots() {
	checker := s.r.checker
	for i := range s.keys {
		key := &s.keys[i]
		before := key.ballot
		for host := range checker.hosts {
			if d := checker.promiseAt(host, key.id); d != nil && d.Promised.Newer(key.ballot) {
				key.ballot = d.Promised
			}
		}
		if key.ballot == before || s.r.w.now-ballotInterval < s.since+s.bound {
			continue
		}
		key.elections++
		if key.elections > maxElections && slices.ContainsFunc(s.r.w.hosts, func(h *Host) bool { return s.due(h, key) }) {
			checker.report(CheckBallots, fmt.Sprintf("the ballot of position %s has changed %d times, last from %v to %v, although no fault has started or ended since %v",
				key.id.Short(), key.elections, before, key.ballot, s.since), checker.someRunning()...)
		}
	}
}
