package experiment

import (
	"fmt"
	"math"
	"strings"
)

// Verdict says whether a measured value meets its target within a tolerance that was fixed in advance.
type Verdict struct {
	OK   bool   `json:"ok"`
	Text string `json:"text"` // the deviation and the tolerance, such as "+1.2%, allowed at most +3%"
}

// String returns "ok" or "not ok", followed by the reason.
func (v Verdict) String() string {
	word := "not ok"
	if v.OK {
		word = "ok"
	}
	if v.Text == "" {
		return word
	}
	return word + ": " + v.Text
}

// Tolerance is how far a value may deviate from its target. The zero Tolerance allows no deviation.
type Tolerance struct {
	above, below float64 // relative; +Inf for any
	slack        float64 // absolute, on both sides
}

// Within returns a Tolerance that allows the same relative deviation above and below the target. For example,
// Within(0.03) allows ±3%.
func Within(share float64) Tolerance { return Tolerance{above: share, below: share} }

// AtMost returns a Tolerance with only an upper limit. A value may exceed the target by the given fraction:
// AtMost(0.03) allows +3%. Any value below the target passes.
func AtMost(share float64) Tolerance { return Tolerance{above: share, below: math.Inf(1)} }

// AtLeast returns a Tolerance with only a lower limit. A value may fall short of the target by the given fraction:
// AtLeast(0.03) allows -3%. Any value above the target passes.
func AtLeast(share float64) Tolerance { return Tolerance{above: math.Inf(1), below: share} }

// Slack widens the tolerance by an absolute amount in both directions, which is useful for targets near 0.
func (t Tolerance) Slack(amount float64) Tolerance {
	t.slack += amount
	return t
}

// Judge compares a measured value (the first argument) with its target. The returned Verdict passes if the deviation is
// within the tolerance. A NaN always fails, because it means that the measurement is missing.
func (t Tolerance) Judge(got, target float64) Verdict {
	diff := got - target
	ok := diff <= t.limit(t.above, target) && -diff <= t.limit(t.below, target)
	return Verdict{OK: ok, Text: t.explain(got, target)}
}

// limit is the distance from a target that a share of it and the slack allow, with what rounding adds.
func (t Tolerance) limit(share, target float64) float64 {
	size := math.Abs(target)
	if math.IsInf(share, 1) {
		return share // also at 0
	}
	return share*size + t.slack + 1e-12*(size+t.slack)
}

// Demand returns a Verdict for a pass-or-fail condition that has no tolerance. The verdict passes if ok is true. The
// verdict's text is formatted as by fmt.Sprintf.
func Demand(ok bool, format string, args ...any) Verdict {
	return Verdict{OK: ok, Text: fmt.Sprintf(format, args...)}
}

func (t Tolerance) explain(got, target float64) string {
	if math.IsNaN(got) {
		return "not measured"
	}
	var b strings.Builder
	switch diff := got - target; {
	case diff == 0:
		b.WriteString("equal")
	case target == 0:
		fmt.Fprintf(&b, "%+.3g", diff)
	default:
		fmt.Fprintf(&b, "%+.2g%%", 100*diff/math.Abs(target))
	}
	b.WriteString(", allowed ")
	switch {
	case math.IsInf(t.below, 1):
		b.WriteString("at most ")
		b.WriteString(signed("+", t.above, t.slack))
	case math.IsInf(t.above, 1):
		b.WriteString("at least ")
		b.WriteString(signed("-", t.below, t.slack))
	default:
		b.WriteString(signed("±", max(t.above, t.below), t.slack))
	}
	return b.String()
}

// signed returns "+3%", "+3% and 0.5" or "+0.5".
func signed(sign string, share, slack float64) string {
	switch {
	case slack == 0:
		return fmt.Sprintf("%s%.3g%%", sign, 100*share)
	case share == 0:
		return fmt.Sprintf("%s%.3g", sign, slack)
	}
	return fmt.Sprintf("%s%.3g%% and %.3g", sign, 100*share, slack)
}
