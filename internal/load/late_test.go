package load

import (
	"testing"
	"time"

	"github.com/chordkv/chord/internal/contract/lateness"
)

// lateMachine runs a Lateness in virtual time.
type lateMachine struct {
	*Lateness
	now, due time.Time
	ring     func()        // of the alarm, or nil
	slack    time.Duration // for which the idle process sleeps past a timer
	busy     bool          // the process uses the processor whenever it may
	used     time.Duration
	fire     func()
	samples  int
	warnings int
}

func newLateMachine() *lateMachine {
	m := &lateMachine{now: time.Unix(1e9, 0)}
	cpuTime := func() (user, system time.Duration) { return m.used, 0 }
	m.Lateness = watchLateness(m, func(_ time.Duration, ring func()) { m.ring = ring }, cpuTime, func(time.Duration) { m.warnings++ })
	m.run(5*time.Second, 1, 1)
	return m
}

func (m *lateMachine) Steady() time.Time { return m.now }

func (m *lateMachine) AfterFunc(d time.Duration, f func()) func() {
	m.due, m.fire = m.now.Add(d), f
	return func() {}
}

// run lets the time d pass. The process runs only during the first part of each period.
func (m *lateMachine) run(d, part, period time.Duration) {
	runsAt := func(due time.Time) time.Time {
		if phase := time.Duration(due.UnixNano()) % period; phase >= part {
			return due.Add(period - phase)
		}
		return due
	}
	for end := m.now.Add(d); m.now.Before(end); m.samples++ {
		fires := runsAt(m.due.Add(m.slack))
		if m.busy {
			m.used += time.Duration(float64(fires.Sub(m.now)) * float64(part) / float64(period))
		}
		if m.ring != nil {
			m.now = runsAt(m.due)
			m.ring()
			m.ring = nil
		}
		m.now = fires
		m.fire()
	}
}

func TestLatenessFollowsAShortage(t *testing.T) {
	const ms = time.Millisecond
	for name, test := range map[string]struct {
		part, period, grace time.Duration
		starved             float64
	}{
		"coarse timers": {1, 16 * ms, 0, 0},
		"loose quota":   {70 * ms, 100 * ms, 0, 0.3},
		"tight quota":   {5 * ms, 100 * ms, time.Second, 0.9},
		"long delays":   {ms, 4 * time.Second, lateness.MaxGrace, 0.98},
	} {
		m := newLateMachine()
		m.busy = true
		m.run(time.Minute, test.part, test.period)
		if got := m.Grace("peer"); got != test.grace {
			t.Errorf("%s: got the grace %v, want %v", name, got, test.grace)
		}
		if got := m.CPU().Starved; got < test.starved-0.02 || got > test.starved+0.02 {
			t.Errorf("%s: got the starved share %.2f, want %.2f", name, got, test.starved)
		}
		if (m.warnings > 0) != (test.grace > 0) || m.warnings > 60 {
			t.Errorf("%s: %d warnings in a minute", name, m.warnings)
		}
		m.run(graceWindow+idleInterval, 1, 1)
		if m.Grace("peer") != 0 || m.CPU().Starved != 0 {
			t.Errorf("%s: afterward, got the grace %v and %+v", name, m.Grace("peer"), m.CPU())
		}
		m.samples = 0
		m.run(time.Second, 1, 1)
		if m.samples > 5 {
			t.Errorf("%s: afterward, got %d samples in a second, want at most 5", name, m.samples)
		}
	}
}

// An idle process whose timers are coalesced is not starved, but a shortage still shows.
func TestCoalescedTimersAreNoShortage(t *testing.T) {
	const ms = time.Millisecond
	for _, slack := range []time.Duration{40 * ms, 75 * ms, 100 * ms, 10 * time.Second} {
		m := newLateMachine()
		m.slack = slack
		for range 1000 {
			m.run(1, 1, 1)
			if cpu := m.CPU(); cpu.Starved > 0.25 {
				t.Fatalf("slack %v: got %+v", slack, cpu)
			}
		}
		if got := m.CPU().Starved; got != 0 {
			t.Errorf("slack %v: got the starved share %.2f, want 0", slack, got)
		}
		m.slack = min(slack, 75*ms) // a timer is then due by the time that the process runs again
		m.run(time.Minute, 5*ms, 100*ms)
		if got := m.CPU().Starved; got < 0.85 {
			t.Errorf("slack %v: with a tight quota, got the starved share %.2f, want 0.9", slack, got)
		}
	}
}

func TestOnePauseIsNotLateness(t *testing.T) {
	m := newLateMachine()
	m.due = m.due.Add(time.Minute)
	for range 400 {
		m.run(1, 1, 1)
		if cpu := m.CPU(); m.Grace("") != 0 || !cpu.Measured || cpu.Starved > 0.25 {
			t.Fatalf("got the grace %v and %+v", m.Grace(""), cpu)
		}
	}
}

// A process with a long queue of goroutines needs grace, but is starved only if it hardly runs.
func TestOwnWorkIsNotStarvation(t *testing.T) {
	for used, starved := range map[float64]float64{2: 0, 0.125: 0.9} {
		var h lateHistory
		for d := time.Duration(0); d < time.Minute; d += 100 * time.Millisecond {
			cpuTime := time.Duration(used * float64(d))
			h.add(lateSample{at: time.Unix(0, int64(d)), interval: lateInterval, late: 90 * time.Millisecond, cpuTime: cpuTime})
		}
		if cpu := h.cpu(); h.grace() != time.Second || cpu.Starved != starved || cpu.Used != used || len(h.samples) > 31 {
			t.Errorf("with %v processors: got the grace %v and %+v from %d samples", used, h.grace(), cpu, len(h.samples))
		}
	}
}

// A warning applies only to its sender, and ends if the sender hangs.
func TestWarningOfAPeerExpires(t *testing.T) {
	m := newLateMachine()
	m.Hear("a", time.Hour)
	m.run(warningFor-idleInterval, 1, 1)
	if m.Grace("a") != lateness.MaxGrace || m.Grace("b") != 0 || m.warnings > 0 {
		t.Errorf("got the graces %v and %v, and passed on %d warnings", m.Grace("a"), m.Grace("b"), m.warnings)
	}
	m.run(2*idleInterval, 1, 1)
	if got := m.Grace("a"); got != 0 {
		t.Errorf("later, got the grace %v, want 0", got)
	}
}

// The samples of a hundred idle servers must not keep their machine overloaded, but each still knows that it is starved.
func TestIdleProcessTakesFewSamples(t *testing.T) {
	const ms = time.Millisecond
	m := newLateMachine()
	m.samples = 0
	for range 30 {
		m.due = m.due.Add(30 * ms)
		m.run(2*time.Second, 1, 1)
	}
	if m.samples > 600 {
		t.Errorf("after a short delay every two seconds, got %d samples in a minute, want at most 600", m.samples)
	}
	m.run(time.Minute, 5*ms, 100*ms)
	if got := m.CPU().Starved; got < 0.88 || got > 0.92 || m.Grace("") != time.Second {
		t.Errorf("got the starved share %.2f and the grace %v, want 0.9 and 1s", got, m.Grace(""))
	}
}

// If several peers are late, all get grace, and a server that is no later than they are sends no warnings.
func TestManyLatePeers(t *testing.T) {
	const ms = time.Millisecond
	m := newLateMachine()
	for i, want := range []time.Duration{0, 0, time.Second, 2 * time.Second} {
		m.Hear(string(rune('a'+i)), time.Duration(i+1)*time.Second)
		m.run(1, 1, 1)
		if m.Grace("other") != want || m.Grace("") != 0 {
			t.Errorf("with %d late peers, got the graces %v and %v, want %v and 0", i+1, m.Grace("other"), m.Grace(""), want)
		}
	}
	for range 60 {
		for _, peer := range []string{"a", "b", "c"} {
			m.Hear(peer, time.Second)
		}
		m.run(time.Second, 5*ms, 100*ms)
	}
	if m.warnings > 0 || !m.Widespread() {
		t.Errorf("got %d warnings, want none; widespread is %t", m.warnings, m.Widespread())
	}
}

// Only the grace of a crowd outlasts its warnings, so a small ring fails over as fast as ever right after a burst of load.
func TestGraceOfACrowdEndsGradually(t *testing.T) {
	for peers, want := range map[int]time.Duration{crowdPeers - 1: 0, crowdPeers: 2 * time.Second} {
		m := newLateMachine()
		for i := range peers {
			m.Hear(string(rune('a'+i)), 4*time.Second)
		}
		m.run(warningFor+crowdHalfLife+time.Second, 1, 1)
		if got := m.Grace("other"); got != want {
			t.Errorf("after %d peers were late, got the grace %v, want %v", peers, got, want)
		}
		if m.run(time.Minute, 1, 1); m.Grace("other") != 0 || m.Widespread() {
			t.Errorf("a minute later, got the grace %v", m.Grace("other"))
		}
	}
}

// Only a crowd gets more than MaxGrace, so a small ring replaces a hung server within that limit.
func TestCrowdAtTheLimitGetsMoreGrace(t *testing.T) {
	for _, test := range []struct {
		late, atLimit int
		want          time.Duration
	}{
		{crowdPeers - 1, crowdPeers - 1, lateness.MaxGrace},
		{crowdPeers, manyPeers - 1, time.Second},
		{crowdPeers, manyPeers, lateness.CrowdGrace},
	} {
		m := newLateMachine()
		for i := range test.late {
			grace := time.Second
			if i < test.atLimit {
				grace = lateness.MaxGrace
			}
			m.Hear(string(rune('a'+i)), grace)
		}
		if m.run(time.Second, 1, 1); m.Grace("other") != test.want {
			t.Errorf("with %d late peers, %d at the limit: got the grace %v, want %v", test.late, test.atLimit, m.Grace("other"), test.want)
		}
		if m.run(warningFor+8*crowdHalfLife, 1, 1); m.Grace("other") != 0 {
			t.Errorf("with %d late peers, %d at the limit: the grace is still %v", test.late, test.atLimit, m.Grace("other"))
		}
	}
}
