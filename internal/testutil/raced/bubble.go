package raced

import (
	"runtime"
	"runtime/debug"
	"testing"
	"testing/synctest"
)

// gcPercent replaces GOGC in a bubble. Servers in virtual time allocate without a pause and keep only a few megabytes,
// so the default would collect their garbage many times per second.
const gcPercent = 300

// Bubble runs f with synctest.Test. Under the race detector it sets GOMAXPROCS to 1, because the detector in Go 1.26
// fails if two timers in a bubble fire at the same time (golang/go#78156). The detector still finds races on one
// processor, because it tracks happens-before relations. Do not call Bubble from a parallel test.
func Bubble(t *testing.T, f func(*testing.T)) {
	t.Helper()
	if Enabled {
		defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	}
	defer debug.SetGCPercent(debug.SetGCPercent(gcPercent))
	synctest.Test(t, f)
}
