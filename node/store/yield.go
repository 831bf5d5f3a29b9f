package store

import (
	"runtime"

	"github.com/chordkv/chord/internal/base/hugepages"
)

// A yielder divides bulk work into slices of a fraction of a millisecond, between which other work may use the CPU.
//
// A client's write wakes about ten threads in turn. If all CPUs are busy, each of them can wait for the kernel's next
// tick, which takes several times as long as the whole write. Pauses between batches cannot prevent that.
type yielder struct{ work int }

// did accounts for a record of the given size.
func (y *yielder) did(bytes int) {
	const perRecord, slice = 256, 32 << 10
	y.work += perRecord + bytes
	if y.work >= slice {
		y.work = 0
		hugepages.Postpone()
		runtime.Gosched()
		yieldThread()
	}
}
