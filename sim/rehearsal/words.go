package rehearsal

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/chordkv/chord/sim/experiment"
)

// count formats a number as an integer with thousands separators.
func count(x float64) string { return experiment.Column{}.Text(max(0, math.Round(x))) }

func plural(n int, noun string) string { return counted(float64(n), noun) }

// counted formats a calculated number of things.
func counted(x float64, noun string) string {
	if math.Round(x) == 1 {
		return "1 " + noun
	}
	return count(x) + " " + noun + "s"
}

// short formats a number with two significant digits, or as an integer if it has more digits before the point.
func short(x float64) string {
	if x >= 9.95 || x <= 0 {
		return count(x)
	}
	scale := math.Pow10(1 - int(math.Floor(math.Log10(x))))
	return strconv.FormatFloat(math.Round(x*scale)/scale, 'f', -1, 64)
}

// size formats a number of bytes with a decimal unit.
func size(bytes float64) string {
	units := []string{"bytes", "kB", "MB", "GB", "TB", "PB"}
	for len(units) > 1 && bytes >= 999.5 {
		bytes, units = bytes/1000, units[1:]
	}
	return short(bytes) + " " + units[0]
}

// percent formats a fraction. It does not round a part to 100%.
func percent(share float64) string {
	if share > 0.99 && share < 1-1e-9 {
		return "over 99%"
	}
	return short(100*share) + "%"
}

// duration formats a number of seconds.
func duration(seconds float64) string {
	switch {
	case seconds < 1:
		return short(1000*seconds) + " ms"
	case seconds < 120:
		return short(seconds) + " s"
	case seconds < 2*time.Hour.Seconds():
		return short(seconds/60) + " min"
	}
	return short(seconds/time.Hour.Seconds()) + " h"
}

// recordsIn formats the range of a span of records.
func recordsIn(s Span) string {
	if low := count(s.Low); low != count(s.High) {
		return low + " to " + counted(s.High, "record")
	}
	return counted(s.High, "record")
}

// list joins names, and abbreviates a long list.
func list(names []string) string {
	const most = 8
	switch n := len(names); {
	case n > most:
		return fmt.Sprintf("%s and %s more", strings.Join(names[:most-1], ", "), count(float64(n-most+1)))
	case n > 1:
		return strings.Join(names[:n-1], ", ") + " and " + names[n-1]
	}
	return strings.Join(names, "")
}
