package experiment

import (
	"math"
	"strconv"
	"strings"
	"unicode/utf8"

	"gonum.org/v1/plot"
)

// numberTicks are the ticks of a linear axis, labeled with all digits in groups of three.
type numberTicks struct{}

// Ticks implements plot.Ticker.
func (numberTicks) Ticks(low, high float64) []plot.Tick {
	ticks := plot.DefaultTicks{}.Ticks(low, high)
	decimals := 0
	for _, t := range ticks {
		if t.Label != "" {
			decimals = max(decimals, decimalsOf(t.Value))
		}
	}
	for i, t := range ticks {
		if t.Label != "" {
			ticks[i].Label = tickLabel(t.Value, strconv.FormatFloat(t.Value, 'f', decimals, 64))
		}
	}
	return ticks
}

// percentTicks are the ticks of a linear axis of fractions, labeled as percentages.
type percentTicks struct{}

// Ticks implements plot.Ticker.
func (percentTicks) Ticks(low, high float64) []plot.Tick {
	ticks := numberTicks{}.Ticks(100*low, 100*high)
	for i := range ticks {
		if ticks[i].Value /= 100; ticks[i].Label != "" {
			ticks[i].Label += "%"
		}
	}
	return ticks
}

// decimalsOf returns how many decimals a number has that was computed from a few digits.
func decimalsOf(x float64) int {
	const most = 9
	text := strings.TrimRight(strconv.FormatFloat(x, 'f', most, 64), "0")
	return len(text) - 1 - strings.IndexByte(text, '.')
}

// logTicks are the ticks of a logarithmic axis at the powers of a base, thinned out to about eight labels.
type logTicks struct{ base int }

// Ticks implements plot.Ticker.
func (l logTicks) Ticks(low, high float64) []plot.Tick {
	base := float64(l.base)
	scale := func(v float64) float64 { return math.Log(v) / math.Log(base) }
	const slip = 1e-9 // of rounding
	from, to := int(math.Ceil(scale(low)-slip)), int(math.Floor(scale(high)+slip))
	step := (to-from)/8 + 1
	var ticks []plot.Tick
	for e := from - 1; e <= to; e++ {
		v := math.Pow(base, float64(e))
		label := ""
		if (e-from)%step == 0 {
			label = tickLabel(v, strconv.FormatFloat(v, 'g', 3, 64))
		}
		if e >= from {
			ticks = append(ticks, plot.Tick{Value: v, Label: label})
		}
		if l.base == 10 {
			ticks = append(ticks, decadeTicks(v, low, high)...)
		}
	}
	return ticks
}

// decadeTicks marks 2 to 9 times a power of ten, and labels as many of them as the axis has room for.
func decadeTicks(power, low, high float64) (ticks []plot.Tick) {
	for m := 2.0; m < 10; m++ {
		v := m * power
		if v < low || v > high {
			continue
		}
		t := plot.Tick{Value: v}
		if high < 8*low || high < 200*low && (m == 2 || m == 5) {
			t.Label = tickLabel(v, strconv.FormatFloat(v, 'g', 3, 64))
		}
		ticks = append(ticks, t)
	}
	return ticks
}

// givenTicks are marks at given places, each labeled if there is room beside the label before it.
type givenTicks struct {
	ticks  []Tick
	log    bool
	narrow bool // the figure has narrowWidth
}

// Ticks implements plot.Ticker.
func (g givenTicks) Ticks(low, high float64) []plot.Tick {
	character, between := 0.0125, 0.015 // of the width of a plot
	if g.narrow {
		character, between = 0.022, 0.026
	}
	scale := func(v float64) float64 { return v }
	if g.log {
		scale = math.Log
	}
	ticks := make([]plot.Tick, len(g.ticks))
	end := math.Inf(-1) // of the last label
	for i, t := range g.ticks {
		ticks[i].Value = t.At
		label := shortened(t.Label, 80/len(ticks))
		at, half := (scale(t.At)-scale(low))/(scale(high)-scale(low)), character*float64(utf8.RuneCountInString(label))/2
		if at-half > end {
			ticks[i].Label, end = label, at+half+between
		}
	}
	return ticks
}

// tickLabel groups the digits of whole numbers.
func tickLabel(v float64, otherwise string) string {
	if v == math.Trunc(v) && math.Abs(v) >= 1000 && math.Abs(v) < 1e9 {
		return groupDigits(int64(v))
	}
	return otherwise
}

// shortened cuts text that has more characters than there is room for.
func shortened(text string, most int) string {
	if utf8.RuneCountInString(text) <= most {
		return text
	}
	return string([]rune(text)[:max(1, most-1)]) + "…"
}
