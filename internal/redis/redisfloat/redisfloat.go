package redisfloat

import (
	"bytes"
	"math/big"
	"strings"
)

const (
	mantissa    = 64
	maxExponent = 16384 // the exponents of the largest number, and of the smallest that is not 0
	minExponent = -16445
)

// Parse parses a number as C's strtold does, but rejects NaN.
func Parse(b []byte) (*big.Float, bool) {
	f := new(big.Float).SetPrec(mantissa)
	text := strings.ToLower(string(b))
	switch digits := strings.TrimLeft(text, "+-"); {
	case len(text)-len(digits) > 1, strings.HasPrefix(digits, "0b"), strings.HasPrefix(digits, "0o"), strings.Contains(digits, "_"), len(b) > 5000,
		strings.Contains(digits, "p") && !strings.HasPrefix(digits, "0x"):
		return nil, false
	case digits == "inf" || digits == "infinity":
		return f.SetInf(text[0] == '-'), true
	}
	if _, _, err := f.Parse(text, 0); err != nil {
		return nil, false
	}
	exponent := f.MantExp(nil)
	return f, exponent >= minExponent && exponent <= maxExponent
}

// Format formats a number with 17 decimal places, without trailing zeros.
func Format(f *big.Float) []byte {
	text := bytes.TrimRight(bytes.TrimRight(f.Append(nil, 'f', 17), "0"), ".")
	if len(text) == 0 || string(text) == "-0" || string(text) == "-" {
		return []byte("0")
	}
	return text
}

// Sum returns the sum of two numbers, which must not be infinite.
func Sum(a, b *big.Float) *big.Float { return new(big.Float).SetPrec(mantissa).Add(a, b) }
