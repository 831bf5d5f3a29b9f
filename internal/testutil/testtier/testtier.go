package testtier

import (
	"flag"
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

// PinSeed sets the seed flag of a library, such as "rapid.seed", to 1, so that every run tries the same cases. It
// leaves the flag alone if the command line sets it, or if Long is true.
func PinSeed(t testing.TB, name string) {
	t.Helper()
	given := false
	flag.Visit(func(f *flag.Flag) { given = given || f.Name == name })
	if given || Long() {
		return
	}
	if err := flag.Set(name, "1"); err != nil {
		t.Fatal(err)
	}
}

func enabled(name string) bool {
	value := os.Getenv(name)
	return value != "" && value != "0"
}
