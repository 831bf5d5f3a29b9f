package experiment_test

import (
	"runtime"
	"testing"
)

// TestMain keeps a ballast on the heap, as chordsim does. Most test worlds have a few megabytes of live data, and
// without the ballast they would be garbage-collected hundreds of times per second.
func TestMain(m *testing.M) {
	ballast := make([]byte, 64<<20)
	m.Run()
	runtime.KeepAlive(ballast)
}
