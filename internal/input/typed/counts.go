package typed

import (
	"errors"
	"math/big"
	"regexp"
	"strings"
)

var (
	errCount = errors.New("the value must be a whole number, such as 500000, 500,000, 500k or 5e5")
	errSize  = errors.New("the value must be a size, such as 500GB or 16GiB")
)

// quantity matches a number and its unit. The number may have thousands separators, or a fraction and an exponent.
var quantity = regexp.MustCompile(`^(?:([1-9]\d{0,2}(?:[,_ ]\d{3})+)|((?:\d+\.?\d*|\.\d+)(?:[eE][+-]?\d{1,2})?)) *([A-Za-z/]*)$`)

// dotted matches a number whose point may be a thousands separator, as in German.
var dotted = regexp.MustCompile(`^[1-9]\d{0,2}\.\d{3}$`)

// countUnits omits "m", which could mean minutes or thousandths.
var countUnits = map[string]int64{
	"": 1, "k": 1e3, "K": 1e3, "thousand": 1e3, "M": 1e6, "million": 1e6, "G": 1e9, "B": 1e9, "bn": 1e9, "billion": 1e9, "T": 1e12, "trillion": 1e12,
}

// split returns the number and the unit of a quantity. The number is nil if the text is invalid or ambiguous.
func split(text string) (number *big.Rat, unit string) {
	text = strings.TrimSpace(text)
	part := quantity.FindStringSubmatch(text)
	if part == nil || dotted.MatchString(text) {
		return nil, ""
	}
	if strings.Count(part[1], ",") == 1 && part[3] != "" { // 1,500GB may be 1.5GB
		return nil, ""
	}
	number, _ = new(big.Rat).SetString(strings.NewReplacer(",", "", "_", "", " ", "").Replace(part[1]) + part[2])
	return number, part[3]
}

// Count reads a whole number that is not negative, such as 500000000, 500,000,000, 5e8, 500M or 0.5 billion.
func Count(text string) (int64, error) {
	number, unit := split(text)
	if number == nil || countUnits[unit] == 0 {
		return 0, errCount
	}
	if number.Mul(number, big.NewRat(countUnits[unit], 1)); !number.IsInt() || !number.Num().IsInt64() {
		return 0, errCount
	}
	return number.Num().Int64(), nil
}

// Size reads an estimated number of bytes, or of bytes per second. Unlike Bytes, it rounds 1.1GiB down, and accepts
// thousands separators, exponents and units such as MB/s.
func Size(text string) (int64, error) {
	number, unit := split(text)
	if prefix, ok := strings.CutSuffix(unit, "B/s"); ok { // Gb/s would be bits
		unit = prefix + "B"
	}
	scale, err := Bytes("1" + unit)
	if number == nil || err != nil || scale == 1 && !number.IsInt() {
		return 0, errSize
	}
	number.Mul(number, big.NewRat(scale, 1))
	if n := new(big.Int).Quo(number.Num(), number.Denom()); n.IsInt64() {
		return n.Int64(), nil
	}
	return 0, errSize
}
