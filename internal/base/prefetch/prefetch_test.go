package prefetch

import (
	"testing"
	"unsafe"
)

func TestLineNeitherFaultsNorMovesValuesToTheHeap(t *testing.T) {
	allocations := testing.AllocsPerRun(10, func() {
		var local [64]byte
		Line(unsafe.Pointer(&local))
		Line(nil)
	})
	if allocations != 0 {
		t.Errorf("got %v allocations, want 0", allocations)
	}
}
