package sim

import (
	"fmt"
	"strings"
	"time"
)

// Coverage records how long one of the scenario's checks was active during a run. A passing run proves nothing about
// the periods in which the check was inactive.
type Coverage struct {
	Check  string        // one of the Cover constants
	Active time.Duration // virtual time during which the check was active
	Of     time.Duration // total virtual time, which is the elapsed part of Scenario.Duration
}

// The values of Coverage.Check.
const (
	CoverRing    = "ring"    // Checks.Ring, active while the correctness proof's assumptions hold
	CoverLookups = "lookups" // Checks.Lookups, active at the same times as Checks.Ring
	CoverData    = "data"    // Checks.Data, always active
	CoverReads   = "reads"   // the part of Checks.Data that forbids stale reads, active in a stable ring
	CoverAnswers = "answers" // Checks.Answers, always active if the settings guarantee linearizability
	CoverServes  = "serves"  // Checks.Serves, active while the faults stay the same for longer than its bound
)

// UncheckedError lists the invariant checks that were enabled, but were active for little or none of a run. A check is
// active only when its preconditions hold. The listed checks did not fail, but the run is no evidence that their
// invariants hold. See [Result.Unchecked].
type UncheckedError struct{ Checks []string }

func (e *UncheckedError) Error() string {
	verb := "was"
	if len(e.Checks) > 1 {
		verb = "were"
	}
	return fmt.Sprintf("checks.%s %s never active, or active for at most 0.1%% of the run", strings.Join(e.Checks, " and checks."), verb)
}

// Unchecked returns an *UncheckedError if an enabled check was active for at most 0.1% of the run, which is too short
// to prove anything. Otherwise it returns nil.
//
// The check for stale reads (CoverReads) never causes this error, because it is only one of the checks that Checks.Data
// enables. The other data checks are always active, so the run still verifies the data.
func (r *Result) Unchecked() error {
	var never []string
	for _, c := range r.Checked {
		if c.Active <= c.Of/1000 && c.Of > 0 && c.Check != CoverReads {
			never = append(never, c.Check)
		}
	}
	if never == nil {
		return nil
	}
	return &UncheckedError{never}
}

// stopwatch sums up the time in which something holds.
type stopwatch struct {
	on    bool
	since time.Duration
	total time.Duration
}

func (s *stopwatch) set(on bool, now time.Duration) {
	if on == s.on {
		return
	}
	if s.on {
		s.total += now - s.since
	}
	s.on, s.since = on, now
}

// until returns the sum up to now.
func (s *stopwatch) until(now time.Duration) time.Duration {
	if s.on {
		return s.total + now - s.since
	}
	return s.total
}

// note takes down whether the assumptions of the checks hold from now on.
func (c *Checker) note() {
	if c.w != nil {
		c.proven.set(c.armed, c.w.Now())
		c.exact.set(c.stable, c.w.Now())
	}
}

// Coverage returns how long each enabled check has been active so far.
func (c *Checker) Coverage() []Coverage {
	now := c.w.Now()
	var list []Coverage
	for _, k := range []struct {
		on     bool
		check  string
		active time.Duration
	}{
		{c.checks.Ring, CoverRing, c.proven.until(now)},
		{c.checks.Lookups, CoverLookups, c.proven.until(now)},
		{c.checks.Data, CoverData, now},
		{c.checks.Data, CoverReads, c.exact.until(now)},
	} {
		if k.on {
			list = append(list, Coverage{k.check, k.active, now})
		}
	}
	return list
}
