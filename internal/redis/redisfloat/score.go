package redisfloat

import (
	"bytes"
	"math"
	"strconv"
)

// ParseScore parses the score of a sorted set member.
func ParseScore(b []byte) (float64, bool) {
	f, err := strconv.ParseFloat(string(b), 64)
	if err == nil && (f != 0 || len(b) == 1) && bytes.IndexByte(b, '_') < 0 {
		return f, !math.IsNaN(f)
	}
	// What C and Go read in different ways: 0x10, 1_000, and numbers so small that nothing but 0 is left.
	exact, ok := Parse(b)
	if !ok {
		return 0, false
	}
	f, _ = exact.Float64()
	return f, math.IsInf(f, 0) == exact.IsInf() && (f == 0) == (exact.Sign() == 0)
}

// AppendScore prints the shortest text that reads back, in the forms of Redis 7.2.
func AppendScore(out []byte, f float64) []byte {
	switch {
	case math.IsInf(f, 1):
		return append(out, "inf"...)
	case math.IsInf(f, -1):
		return append(out, "-inf"...)
	case f == math.Trunc(f) && math.Abs(f) <= 1<<62: // all digits, so that clients can parse nanoseconds as integers
		return strconv.AppendFloat(out, f, 'f', 0, 64)
	}
	text := strconv.AppendFloat(nil, f, 'e', -1, 64)
	mantissa, power, _ := bytes.Cut(text, []byte("e"))
	exponent, _ := strconv.Atoi(string(power))
	digits := len(bytes.ReplaceAll(bytes.TrimPrefix(mantissa, []byte("-")), []byte("."), nil))
	last := exponent - digits + 1 // the power of ten that the last digit counts
	if last >= 0 && last < 8 || last < 0 && (last > -7 || max(exponent, -exponent) < 4) {
		return strconv.AppendFloat(out, f, 'f', -1, 64)
	}
	out = append(append(out, mantissa...), 'e', power[0])
	return strconv.AppendInt(out, int64(max(exponent, -exponent)), 10)
}
