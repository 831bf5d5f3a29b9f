//go:build !mutants

package node_test

import (
	"runtime"
	"testing"
)

// TestMain keeps a ballast on the heap. A test ring has little live data, so it would otherwise be garbage-collected
// very often.
func TestMain(m *testing.M) {
	ballast := make([]byte, 32<<20)
	m.Run()
	runtime.KeepAlive(ballast)
}
