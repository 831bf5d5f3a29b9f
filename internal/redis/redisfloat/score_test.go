package redisfloat_test

import (
	"testing"

	"github.com/chordkv/chord/internal/redis/redisfloat"
)

// TestScores: how Redis 7.2 prints what it reads as a score; nothing where it reads none.
func TestScores(t *testing.T) {
	for text, want := range map[string]string{
		"0": "0", "-0": "-0", "1e3": "1000", "0x10": "16", "0x1p3": "8", "+Inf": "inf", "-infinity": "-inf", ".5": "0.5",
		"0.1": "0.1", "1e-7": "1e-7", "1e20": "1e+20", "-1.2345e-9": "-1.2345e-9", "1e-300": "1e-300", "0.000001": "0.000001",
		"1700000000.123456": "1700000000.123456", "1700000000.1234567": "1.7000000001234567e+9", "3.14159265358979": "3.14159265358979",
		"123456789012345678": "123456789012345680", "4503599627370497.5": "4503599627370498",
		"9007199254740993": "9007199254740992", "9007199254740992.999999999999999999": "9007199254740992",
		"1700000000000000000": "1700000000000000000", "-1700000000123456789": "-1700000000123456768",
		"4611686018427387904": "4611686018427387904", "5e18": "5e+18",
		"": "", "x": "", "nan": "", "1_000": "", "0x_1p3": "", "1e999": "", "1e-999": "", " 1": "", "1 ": "", "--1": "",
	} {
		got := ""
		if f, ok := redisfloat.ParseScore([]byte(text)); ok {
			got = string(redisfloat.AppendScore(nil, f))
		}
		if got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}
