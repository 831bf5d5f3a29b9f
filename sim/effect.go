package sim

import (
	"fmt"
	"math"
)

// Effect compares the events of one kind that a churn, fault or workload entry asked for with those that happened. It
// covers all of Scenario.Duration, including the warm-up.
type Effect struct {
	Entry string // the entry's path in the scenario, such as churn[0]
	Event string // what is counted, such as "crashes"; for the occurrences of a fault, Fault.Kind
	// Expected is the mean that follows from the entry's rates. If there is no such mean, it is Realized + Suppressed.
	Expected   float64
	Realized   int    // events that took effect
	Suppressed int    // events that were due, but had no effect
	Reason     string // why events were suppressed; empty if none was

	variance float64 // of the number of events that are due
	idle     bool    // the whole entry expected no event, and had none
}

// Gap reports whether the run differs materially from what the entry asked for: nothing happened, more than 5% of the
// events were suppressed, or their number is more than four standard deviations from the mean.
func (e Effect) Gap() bool {
	due := e.Realized + e.Suppressed
	const slack = 2 // small counts are far from normally distributed
	return e.idle || e.Realized == 0 && e.Expected > 0 || 20*e.Suppressed > due || math.Abs(float64(due)-e.Expected) > 4*math.Sqrt(e.variance)+slack
}

// String describes the effect on one line.
func (e Effect) String() string {
	if e.idle {
		return fmt.Sprintf("%s (%s): no effect, because no event was due", e.Entry, e.Event)
	}
	expected := fmt.Sprintf("%.0f", e.Expected)
	if e.Expected < 10 {
		expected = fmt.Sprintf("%.2g", e.Expected)
	}
	text := fmt.Sprintf("%s (%s): %s expected, %d realized", e.Entry, e.Event, expected, e.Realized)
	if e.Suppressed > 0 {
		text += fmt.Sprintf(", %d suppressed because %s", e.Suppressed, e.Reason)
	}
	return text
}

// newEffect begins to count the events of an entry in a section of the scenario.
func (r *runner) newEffect(section string, index int, event, reason string) *Effect {
	e := &Effect{Entry: fmt.Sprintf("%s[%d]", section, index), Event: event, Reason: reason}
	r.effects = append(r.effects, e)
	return e
}

// expect adds to the mean. dispersion is the ratio of the variance to the mean, which is 1 for a Poisson process.
func (e *Effect) expect(mean, dispersion float64) {
	e.Expected += mean
	e.variance += mean * dispersion
}

// due counts events as suppressed until realize is called, so that no code path can drop an event silently.
func (e *Effect) due(n int) { e.Suppressed += n }

func (e *Effect) realize() {
	e.Suppressed--
	e.Realized++
}

// happen counts an event that nothing can suppress.
func (e *Effect) happen() { e.Realized++ }

// finalEffects returns the effects of a run that has lasted for its whole duration.
func (r *runner) finalEffects() (list []Effect) {
	// One kind of event may rightly be missing, such as the departures of a flash crowd that stays, but not all kinds.
	covered := map[string]bool{}
	for _, e := range r.effects {
		covered[e.Entry] = covered[e.Entry] || e.Expected > 0 || e.Realized+e.Suppressed > 0
	}
	for _, e := range r.effects {
		e.idle, covered[e.Entry] = !covered[e.Entry], true
		if e.Expected == 0 {
			e.Expected = float64(e.Realized + e.Suppressed)
		}
		if e.Suppressed == 0 {
			e.Reason = ""
		}
		list = append(list, *e)
	}
	return list
}
