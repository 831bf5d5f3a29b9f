package redisfloat_test

import (
	"testing"

	"github.com/chordkv/chord/internal/redis/redisfloat"
)

// TestParse: what Redis takes for a number, and what it does not.
func TestParse(t *testing.T) {
	for text, want := range map[string]string{
		"3.0e3": "3000", "0x1p3": "8", ".5": "0.5", "-1e-4940": "0",
		"1p3": "", "1e5000": "", "-1e5000": "", "1e-5000": "", "0x1p-17000": "", "0b1": "", "1_000": "", "": "", "--1": "",
	} {
		got := ""
		if f, ok := redisfloat.Parse([]byte(text)); ok {
			got = string(redisfloat.Format(f))
		}
		if got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
	if f, ok := redisfloat.Parse([]byte("-inf")); !ok || !f.IsInf() {
		t.Errorf("-inf: got %v, %v", f, ok)
	}
}
