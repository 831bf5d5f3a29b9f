package experiment

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/chordkv/chord/internal/input/typed"
)

// figureAxis returns the axis of the grid that figures are drawn against, with a number for each of its values: the
// first with several numbers or durations, these in seconds, else the first with several values, these in their order.
// It returns -1 if there is none.
func (s Sweep) figureAxis() (axis int, positions []float64, numeric bool) {
	axis = -1
	for i, a := range s.Axes {
		if len(a.Values) < 2 {
			continue
		}
		if values := numbersOf(a.Values); values != nil {
			return i, values, true
		}
		if axis < 0 {
			axis = i
		}
	}
	if axis >= 0 {
		for i := range s.Axes[axis].Values {
			positions = append(positions, float64(i+1))
		}
	}
	return axis, positions, false
}

// numbersOf returns values as numbers, nil if one is none.
func numbersOf(values []string) []float64 {
	numbers := make([]float64, len(values))
	for i, text := range values {
		x, err := strconv.ParseFloat(text, 64)
		if d, derr := typed.Duration(text); err != nil && derr == nil {
			x, err = d.Seconds(), nil
		}
		if err != nil || finite(x) == nil {
			return nil
		}
		numbers[i] = x
	}
	return numbers
}

// axisOf labels an axis, marks the values that were swept, and makes it logarithmic if they spread over more than a
// factor of 30.
func (s Sweep) axisOf(axis int, positions []float64, numeric bool) Axis {
	swept := s.Axes[axis]
	a := Axis{Label: swept.Path, Words: !numeric}
	for i, x := range positions {
		label := tickLabel(x, strconv.FormatFloat(x, 'g', 4, 64))
		if !numeric {
			label = swept.Values[i]
		}
		a.Ticks = append(a.Ticks, Tick{x, label})
	}
	slices.SortFunc(a.Ticks, func(a, b Tick) int { return cmp.Compare(a.At, b.At) })
	if least, most := a.Ticks[0].At, a.Ticks[len(positions)-1].At; numeric {
		a.Log = least > 0 && most > 30*least
	}
	if strings.HasPrefix(swept.Path, "churn[") && unitOf(swept) == "1/s" {
		a.Label = "churn rate: " + a.Label
	}
	if unit := unitOf(swept); unit != "" {
		a.Label += " [" + unit + "]"
	}
	return a
}

// unitOf returns the unit of a field of the scenario, empty if it has none.
func unitOf(a Sweeping) string {
	_, err := strconv.ParseFloat(a.Values[0], 64)
	if _, derr := typed.Duration(a.Values[0]); err != nil && derr == nil {
		return "s"
	}
	switch field := a.field(); {
	case slices.Contains([]string{"rate", "joins", "leaves", "crashes"}, field):
		return "1/s"
	case field == "bandwidth":
		return "B/s"
	case field == "memory", strings.HasSuffix(field, "-bytes"):
		return "B"
	}
	return ""
}

// field returns the last element of the path.
func (a Sweeping) field() string { return a.Path[strings.LastIndexByte(a.Path, '.')+1:] }
