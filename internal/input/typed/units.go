package typed

import (
	"errors"
	"fmt"
	"math"
	"math/big"
	"regexp"
	"strings"
	"time"
)

var (
	errDuration = errors.New("the value must be a duration with a unit, such as 30s, 5m or 1d")
	errBytes    = errors.New("the value must be a whole number of bytes with an optional unit, such as 64MB or 512Mi")
)

// span is a part of a duration: a number and its unit.
var span = regexp.MustCompile(`^([0-9]+\.?[0-9]*|\.[0-9]+) *([a-zµμ]+) *`)

// spans are the units that Go does not know, in those that it does.
var spans = map[string]struct {
	of    string
	times time.Duration
}{"sec": {"s", 1}, "min": {"m", 1}, "d": {"h", 24}, "day": {"h", 24}, "days": {"h", 24}, "w": {"h", 7 * 24}}

// Duration reads a duration as Go does, with days and weeks, and with blanks between its parts.
func Duration(text string) (time.Duration, error) {
	if d, err := time.ParseDuration(text); err == nil {
		return d, nil
	}
	rest, negative := strings.CutPrefix(strings.TrimSpace(text), "-")
	var sum time.Duration
	for first := true; first || rest != ""; first = false {
		part := span.FindStringSubmatch(rest)
		if part == nil {
			return 0, errDuration
		}
		unit, known := spans[part[2]]
		if !known {
			unit.of, unit.times = part[2], 1
		}
		d, err := time.ParseDuration(part[1] + unit.of)
		if err != nil {
			return 0, errDuration
		}
		if d > (math.MaxInt64-sum)/unit.times {
			return 0, fmt.Errorf("the duration must be at most %v", time.Duration(math.MaxInt64))
		}
		sum, rest = sum+d*unit.times, rest[len(part[0]):]
	}
	if negative {
		sum = -sum
	}
	return sum, nil
}

// size is a number of bytes with its unit.
var size = regexp.MustCompile(`(?i)^([0-9]+\.?[0-9]*|\.[0-9]+) *([kmgtp]?)(i?)b?$`)

// Bytes reads a number of bytes: 64MB and 64M are 64,000,000, 64MiB and 64Mi are 67,108,864, in small letters too.
func Bytes(text string) (int64, error) {
	part := size.FindStringSubmatch(strings.TrimSpace(text))
	if part == nil || part[2] == "" && part[3] != "" {
		return 0, errBytes
	}
	number, _ := new(big.Rat).SetString(part[1]) // the expression allows only numbers
	base := int64(1000)
	if part[3] != "" {
		base = 1024
	}
	if part[2] != "" {
		power := int64(strings.Index("kmgtp", strings.ToLower(part[2])) + 1)
		number.Mul(number, new(big.Rat).SetInt(new(big.Int).Exp(big.NewInt(base), big.NewInt(power), nil)))
	}
	if !number.IsInt() || !number.Num().IsInt64() {
		return 0, errBytes
	}
	return number.Num().Int64(), nil
}
