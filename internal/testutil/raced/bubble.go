package raced

import (
	"os"
	"runtime"
	"runtime/debug"
	"testing"
	"testing/synctest"

	"github.com/chordkv/chord/internal/testutil/testtier"
)

// gcPercent replaces GOGC in a bubble. Servers in virtual time allocate without a pause and keep only a few megabytes,
// so the default would collect their garbage many times per second.
const gcPercent = 300

// Bubble runs f with synctest.Test. Under the race detector it sets GOMAXPROCS to 1, because the detector in Go 1.26
// fails if two timers in a bubble fire at the same time (golang/go#78156). The detector still finds races on one
// processor, because it tracks happens-before relations. Do not call Bubble from a parallel test.
//
// The quick tier also uses one processor, unless the environment sets GOMAXPROCS. Its packages already run in parallel,
// and waking a second thread for each message between servers takes up to a third of their CPU time.
func Bubble(t *testing.T, f func(*testing.T)) {
	t.Helper()
	if Enabled || !testtier.Full() && os.Getenv("GOMAXPROCS") == "" {
		defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	}
	defer debug.SetGCPercent(debug.SetGCPercent(gcPercent))
	synctest.Test(t, f)
}
