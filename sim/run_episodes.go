package sim

import "time"

// Episode is a fault, or a period of churn that is shorter than the run.
type Episode struct {
	Kind       string        // Fault.Kind; "churn", "flash-crowd", "night" or "group"
	Begin, End time.Duration // equal if the episode has no duration
}

// addEpisode records an episode. Episodes that repeat begin at random times, so the scenario does not tell them.
func (r *runner) addEpisode(kind string, begin, end time.Duration) {
	r.episodes = append(r.episodes, Episode{kind, begin, min(end, r.s.Duration)})
}

// addFaultEpisode records an occurrence of a fault that has taken effect.
func (r *runner) addFaultEpisode(f Fault, began time.Duration) {
	length := f.For
	if kind := f.kind(); length == 0 && !kind.instant && !kind.momentary {
		length = r.s.Duration
	}
	r.addEpisode(f.Kind, began, began+length)
}

// addStorm records a churn entry, unless it lasts for the whole run.
func (r *runner) addStorm(c Churn) {
	switch end := until(c.Until, r.s.Duration); {
	case c.Kind == ChurnFlashCrowd:
		r.addEpisode(c.Kind, c.From, min(end, c.From+c.Within))
	case c.From > 0 || end < r.s.Duration:
		r.addEpisode("churn", c.From, end)
	}
}
