package testtier

import (
	"os"
	"testing"
)

// Full reports whether the full tier runs.
func Full() bool { return enabled("CHORD_FULL") || Long() || Exhaustive() }

// Long reports whether load and soak tests run at production size.
func Long() bool { return enabled("CHORD_LONG") }

// Exhaustive reports whether model checks search their largest state spaces.
func Exhaustive() bool { return enabled("CHORD_EXHAUSTIVE") }

// FullOnly skips the test in the quick tier.
func FullOnly(t testing.TB) {
	t.Helper()
	if !Full() {
		t.Skip("runs in the full tier: set CHORD_FULL=1")
	}
}

// Pick returns quick in the quick tier and full in the full tier.
func Pick[T any](quick, full T) T {
	if Full() {
		return full
	}
	return quick
}

func enabled(name string) bool {
	value := os.Getenv(name)
	return value != "" && value != "0"
}
