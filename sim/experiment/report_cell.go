package experiment

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
)

func checkCell(c any) {
	switch c.(type) {
	case nil, int, int64, uint64, float64, string, bool, time.Duration, Estimate, Verdict:
	default:
		panic(fmt.Sprintf("experiment: a table cell cannot hold a value of type %T", c))
	}
}

// Title returns the column's heading for display, without the unit.
func (c Column) Title() string {
	if c.Head != "" {
		return c.Head
	}
	return strings.ReplaceAll(c.Name, "_", " ")
}

// inUnit returns a duration as a number in the column's unit.
func (c Column) inUnit(d time.Duration) float64 {
	unit := time.Second
	switch c.Unit {
	case "ns":
		unit = time.Nanosecond
	case "us", "µs":
		unit = time.Microsecond
	case "ms":
		unit = time.Millisecond
	case "min":
		unit = time.Minute
	case "h":
		unit = time.Hour
	}
	return float64(d) / float64(unit)
}

// Text formats a cell for display, as Column.Text does. If the table lists the metrics of scenario runs, Text also
// formats fractions as percentages, so that a reader does not mistake the fraction 1 (100%) for a count of one.
func (t *Table) Text(row, column int) string {
	c, cell := t.Columns[column], t.Rows[row][column]
	if rowName, _ := t.Rows[row][0].(string); t.metrics && (isShare(c.Name) || t.Columns[0].Name == "metric" && isShare(rowName)) {
		switch v := cell.(type) {
		case float64:
			return percent(v)
		case Estimate:
			return v.text(percent)
		}
	}
	return c.Text(cell)
}

// isShare reports whether the metric with this name is a fraction from 0 to 1.
func isShare(metric string) bool {
	metric, _, _ = strings.Cut(metric, ofClass)
	_, suffix, _ := strings.Cut(metric, "_")
	return slices.Contains([]string{"right", "wrong", "done", "failed", "unknown", "stale", "checked", "failures", "rerouted", "succeeded", "unavailable", "lost", "strict", "conflicted"}, suffix)
}

// percent formats a fraction with up to two decimals. It uses more where rounding would turn a rare failure into 0% or
// 100%.
func percent(share float64) string {
	if math.IsNaN(share) {
		return ""
	}
	decimals := 2
	if rest := 100 * min(share, 1-share); rest > 0 {
		decimals = max(decimals, int(math.Ceil(-math.Log10(rest))))
	}
	text := strconv.FormatFloat(100*share, 'f', decimals, 64)
	return strings.TrimSuffix(strings.TrimRight(text, "0"), ".") + "%"
}

// Text formats a cell of the column for display.
func (c Column) Text(cell any) string {
	switch v := cell.(type) {
	case nil:
		return ""
	case int:
		return groupDigits(int64(v))
	case int64:
		return groupDigits(v)
	case uint64:
		return groupDigits(int64(min(v, math.MaxInt64)))
	case float64:
		return c.decimal(v)
	case time.Duration:
		return c.decimal(c.inUnit(v))
	case Estimate:
		return v.text(c.decimal)
	case Verdict:
		return v.String()
	}
	return fmt.Sprint(cell)
}

// decimal writes a number with the column's decimals and a comma at every third digit.
func (c Column) decimal(x float64) string {
	switch {
	case math.IsNaN(x):
		return ""
	case math.IsInf(x, 0):
		return fmt.Sprint(x)
	}
	if c.Digits < 0 {
		return significant(x, -c.Digits)
	}
	whole, part, _ := strings.Cut(strconv.FormatFloat(x, 'f', c.Digits, 64), ".")
	n, err := strconv.ParseInt(whole, 10, 64)
	if err != nil { // beyond 2^63
		return strconv.FormatFloat(x, 'g', 6, 64)
	}
	sign := ""
	if n == 0 && strings.HasPrefix(whole, "-") {
		sign = "-"
	}
	if part == "" {
		return sign + groupDigits(n)
	}
	return sign + groupDigits(n) + "." + part
}

// significant rounds a number to the given significant digits, but keeps all digits before the decimal point.
func significant(x float64, digits int) string {
	if math.Round(math.Abs(x)) >= math.Pow10(digits) && math.Abs(x) < math.MaxInt64 {
		return groupDigits(int64(math.Round(x)))
	}
	return strconv.FormatFloat(x, 'g', digits, 64)
}

// raw is a cell in a file for programs: a number with all its digits, text, or nil. Of an Estimate it is the mean.
func (c Column) raw(cell any) any {
	switch v := cell.(type) {
	case float64:
		return finite(v)
	case time.Duration:
		return finite(c.inUnit(v))
	case Estimate:
		return finite(v.Mean)
	case Verdict:
		return v.String()
	}
	return cell
}

// groupDigits writes 1234567 as 1,234,567.
func groupDigits(n int64) string {
	s := strconv.FormatInt(n, 10)
	for i := len(s) - 3; i > 0 && s[i-1] != '-'; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	return s
}
