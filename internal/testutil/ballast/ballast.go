package ballast

import (
	"runtime"
	"testing"
)

// Run is m.Run with 32 MiB of additional live heap, which the collector counts but never has to scan.
func Run(m *testing.M) int {
	unused := make([]byte, 32<<20)
	defer runtime.KeepAlive(unused)
	return m.Run()
}
