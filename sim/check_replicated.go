package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/chordkv/chord/node"
)

// This file implements Checks.Replicated. CheckHeal waits until the workload has stopped, so it accepts a repair that
// can never overtake the clients. This check applies while they write. It reads the disks, and ignores what the servers
// report about themselves.

const (
	checkReplicated = "Replicated" // in Violation.Check
	coverReplicated = "replicated" // in Coverage.Check

	// replicaLag is the interval between two inspections. A write is acknowledged before its last replica has it, so
	// each inspection looks only for the writes that had been acknowledged at the previous one.
	replicaLag = 500 * time.Millisecond
)

// replicatedCheck is the state of Checks.Replicated.
type replicatedCheck struct {
	r      *runner
	since  time.Duration  // when the bound began to run
	met    bool           // an inspection since then has found every key on all its replicas
	owed   []node.Version // acknowledged at the previous inspection, in the order of Checker.sorted
	active time.Duration  // total time during which met was true
}

// start schedules the inspections, which end with the workload.
func (s *replicatedCheck) start() {
	s.r.w.At(s.r.w.now+replicaLag, func() {
		if !s.r.calm {
			s.inspect()
			s.start()
		}
	})
}

// changed restarts the bound.
func (s *replicatedCheck) changed() { s.since, s.met, s.owed = s.r.w.now, false, s.owed[:0] }

func (s *replicatedCheck) coverage() Coverage { return Coverage{coverReplicated, s.active, s.r.w.now} }

// suspended reports whether something other than the speed of repair may keep a key from its replicas.
func (s *replicatedCheck) suspended() bool {
	r := s.r
	if len(r.faults.ends) > 0 || r.w.net.loss > 0 || r.w.damagedHost() != nil {
		return true
	}
	for i := range r.hosts {
		ended := r.checker.hosts[i].ended
		inGrace := r.hosts[i].phase == phaseAway && !r.checker.hosts[i].left && ended != never && r.w.now-ended < r.s.Node.Grace
		if inGrace {
			return true
		}
	}
	return len(r.needed()) > 0
}

func (s *replicatedCheck) inspect() {
	c, bound := s.r.checker, s.r.s.Checks.Replicated
	if s.met {
		s.active += replicaLag
		return
	}
	c.scan()
	if s.suspended() {
		s.changed()
		return
	}
	if len(s.owed) > 0 {
		host, problem := s.behind()
		s.met = problem == ""
		if !s.met && s.r.w.now-s.since >= bound {
			c.report(checkReplicated, fmt.Sprintf("not every key had all its replicas within %v of the last change, at %v: %s %s", bound, s.since, addrOf(host), problem), host)
		}
	}
	s.owed = s.owed[:0]
	for _, k := range c.sorted {
		s.owed = append(s.owed, k.acked.version)
	}
}

// behind returns a server that is not yet a complete replica of its keys, and what it lacks. If there is no such
// server, the text is empty.
func (s *replicatedCheck) behind() (host int, problem string) {
	c := s.r.checker
	if host = slices.IndexFunc(s.r.hosts, func(a account) bool { return a.phase == phaseJoining }); host >= 0 {
		return host, "has not joined the ring"
	}
	for i, owed := range s.owed {
		k := c.sorted[i]
		if owed.IsZero() || k.lost || c.forgets(k) {
			continue
		}
		for _, host := range c.groupHosts(k) {
			have, _ := c.w.Host(host).Store().VersionAt(k.id, k.key) // a store in memory never fails
			if owed.Newer(have) {
				return host, fmt.Sprintf("has version %v of %q, although version %v was acknowledged", have, k.key, owed)
			}
			if !c.keeps(host, k.id) {
				return host, fmt.Sprintf("does not count toward the quorum of %q", k.key)
			}
		}
	}
	return 0, ""
}
