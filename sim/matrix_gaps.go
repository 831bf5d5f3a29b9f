package sim

import (
	"slices"
	"strconv"
	"strings"
	"time"
)

// unmeasured marks a gap in Matrix.oneWay.
const unmeasured time.Duration = -1

func isGap(cell string) bool {
	return slices.Contains([]string{"", "-", "na", "n/a"}, strings.ToLower(cell))
}

// startsWithValues reports whether the first row has values, although it has gaps. A header of numbered sites also
// starts with an empty cell, but its numbers count up, or its diagonal has values.
func (t *table) startsWithValues() bool {
	first := t.rows[0].cells
	if slices.ContainsFunc(first, func(c string) bool { return !isGap(c) && !looksNumeric(c) }) {
		return false
	}
	if !isGap(first[0]) {
		return true
	}
	fromZero, fromOne := true, true
	for i, c := range first[1:] {
		fromZero, fromOne = fromZero && c == strconv.Itoa(i), fromOne && c == strconv.Itoa(i+1)
	}
	second := t.rows[1].cells
	return len(second) > 1 && isGap(second[1]) && !fromZero && !fromOne
}

// fillGaps gives the diagonal 0, and any other gap the value of the opposite direction. If that is missing too, it uses
// the fastest path through one other site.
func (t *table) fillGaps(m *Matrix) error {
	if !slices.Contains(m.oneWay, unmeasured) {
		return nil
	}
	for k, d := range m.oneWay {
		switch i, j := k/m.n, k%m.n; {
		case d != unmeasured:
		case i == j:
			m.oneWay[k] = 0
		default:
			m.oneWay[k] = m.oneWay[j*m.n+i]
			m.gaps++
		}
	}
	measured := slices.Clone(m.oneWay)
	for k, d := range measured {
		if d != unmeasured {
			continue
		}
		i, j, best := k/m.n, k%m.n, forever
		for via := range m.n {
			if a, b := measured[i*m.n+via], measured[via*m.n+j]; a != unmeasured && b != unmeasured {
				best = min(best, a+b)
			}
		}
		if best == forever {
			return t.errorf(t.rows[i], "value %d is missing in both directions, and no other site has values for both sites; add the value, or remove one of the sites", j+1)
		}
		m.oneWay[k] = best
	}
	return nil
}
