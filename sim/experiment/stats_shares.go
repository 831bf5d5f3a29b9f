package experiment

import (
	"fmt"
	"math"
	"slices"
	"strings"
)

// A few bad runs dominate the mean of a share of failures. A small sample often contains none of them, and nothing in
// the sample shows that. Such a share therefore gets an interval only from this many runs.
const (
	leastRuns   = 10
	leastEvents = 5 // runs with a failure, and runs with a success
)

// shareOf estimates a share of failures, or of successes, whose values range from 0 to whole.
//
// Student's interval is too short on the side of the long tail. This one is computed on the logit scale, and its longer
// side is used for both. It assumes a third of the degrees of freedom, because the variance of skewed values is itself
// uncertain. TestIntervalsCover measures the result.
func shareOf(values []float64, whole float64) Estimate {
	e := EstimateOf(values)
	e.whole = whole
	above, below := 0, 0
	for _, x := range values {
		if x > 0 {
			above++
		}
		if x < whole {
			below++
		}
	}
	if e.N < leastRuns || min(above, below) < leastEvents {
		e.Half = math.NaN()
		return e
	}
	p := min(e.Mean, whole-e.Mean) / whole
	logits := e.Half / student95(e.N-1) * student95(e.N/3) / whole / (p * (1 - p))
	e.Half = whole * (1/(1+(1-p)/p*math.Exp(-logits)) - p)
	return e
}

// shareAcross is like across, for a share of failures or successes.
func shareAcross[T any](runs []T, whole float64, figure func(T) float64) Estimate {
	return shareOf(valuesOf(runs, figure), whole)
}

// estimateMetric estimates the mean of a metric of a sweep.
func estimateMetric(metric Value, runs []Outcome) Estimate {
	values := metricValues(runs, metric.Name)
	e := EstimateOf(values).widen(metricValues(runs, marginOf+metric.Name))
	switch {
	case strings.HasSuffix(metric.Name, "_checked"):
		e.whole = 1
	case isShare(metric.Name):
		return shareOf(values, 1)
	case metric.Digits == 0 && slices.Contains(values, 0):
		e.Half = max(e.Half, 3/float64(e.N)) // the "rule of three": n runs can all miss an event with a mean of 3/n
	}
	return e
}

// withheld reports whether several runs have given no interval.
func (e Estimate) withheld() bool { return e.whole > 0 && e.N > 1 && math.IsNaN(e.Half) }

// bounds returns the ends of the interval, which for a share stay within its range. They are NaN if there is none.
func (e Estimate) bounds() (low, high float64) {
	if e.whole == 0 {
		return e.Mean - e.Half, e.Mean + e.Half
	}
	return max(0, e.Mean-e.Half), min(e.whole, e.Mean+e.Half)
}

// text formats the mean and its interval.
func (e Estimate) text(number func(float64) string) string {
	switch low, high := e.bounds(); {
	case math.IsNaN(e.Mean):
		return ""
	case e.withheld():
		return number(e.Mean) + " ± ?"
	case math.IsNaN(e.Half):
		return number(e.Mean)
	case low > e.Mean-e.Half || high < e.Mean+e.Half:
		return fmt.Sprintf("%s (%s to %s)", number(e.Mean), number(low), number(high))
	}
	return number(e.Mean) + " ± " + number(e.Half)
}

// explainWithheld adds a note if a table of the report withholds an interval.
func explainWithheld(r *Report) {
	for _, t := range r.Tables {
		if slices.ContainsFunc(slices.Concat(t.Rows...), func(cell any) bool { e, _ := cell.(Estimate); return e.withheld() }) {
			r.AddNote(fmt.Sprintf(`Shares marked "± ?" have no confidence interval, because the seeds are too few. `+
				"An interval needs at least %d runs, with failures in %d of them and successes in %[2]d.", leastRuns, leastEvents))
			return
		}
	}
}
