package experiment

import (
	"slices"
	"sync"
	"time"
)

// Progress tracks how far a run has come. It is safe for concurrent use. A nil *Progress ignores all updates.
type Progress struct {
	mu       sync.Mutex
	expected int
	finished int
	events   uint64 // of finished points
	running  []*Point
}

// Point tracks the progress of one running simulation, that is, of one combination of parameter values and a seed. A
// nil *Point ignores all updates.
type Point struct {
	of     *Progress
	label  string
	until  time.Duration
	now    time.Duration
	events uint64
}

// Standing is a snapshot of how far a run has come; see [Progress.Standing].
type Standing struct {
	Share              float64 // fraction done, 0 to 1; negative if the total is unknown
	Finished, Expected int     // number of simulations that have finished, and that are expected in total
	Events             uint64  // events executed so far by all simulations
	Label              string  // label of the longest-running simulation; "" if none is running
	Now, Until         time.Duration
}

// Expect adds n to the expected number of simulations (points).
func (p *Progress) Expect(n int) {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.expected += n
}

// Begin registers a running simulation. The second argument is the total virtual time that the simulation will run, or
// 0 if that time is unknown.
func (p *Progress) Begin(label string, until time.Duration) *Point {
	if p == nil {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	pt := &Point{of: p, label: label, until: until}
	p.running = append(p.running, pt)
	return pt
}

// skip says that a point needs no run.
func (p *Progress) skip() {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.finished++
}

// Span sets the total virtual time that the simulation will run.
func (pt *Point) Span(until time.Duration) {
	if pt == nil {
		return
	}
	pt.of.mu.Lock()
	defer pt.of.mu.Unlock()
	pt.until = until
}

// At records the simulation's current virtual time and the number of events executed so far.
func (pt *Point) At(now time.Duration, events uint64) {
	if pt == nil {
		return
	}
	pt.of.mu.Lock()
	defer pt.of.mu.Unlock()
	pt.now, pt.events = now, events
}

// End marks the point as finished. It may be called more than once.
func (pt *Point) End() {
	if pt == nil {
		return
	}
	p := pt.of
	p.mu.Lock()
	defer p.mu.Unlock()
	i := slices.Index(p.running, pt)
	if i < 0 {
		return
	}
	p.running = slices.Delete(p.running, i, i+1)
	p.finished++
	p.events += pt.events
}

// Standing returns the current progress.
func (p *Progress) Standing() Standing {
	if p == nil {
		return Standing{Share: -1}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	s := Standing{Share: -1, Finished: p.finished, Expected: p.expected, Events: p.events}
	done := float64(p.finished)
	for i, pt := range p.running {
		s.Events += pt.events
		if pt.until > 0 {
			done += min(float64(pt.now)/float64(pt.until), 1)
		}
		if i == 0 {
			s.Label, s.Now, s.Until = pt.label, pt.now, pt.until
		}
	}
	if p.expected > 0 {
		s.Share = min(done/float64(p.expected), 1)
	}
	return s
}
