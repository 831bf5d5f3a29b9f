package store

import (
	"runtime"
	"time"

	"github.com/chordkv/chord/internal/base/hugepages"
)

// A yielder divides bulk work into slices of a fraction of a millisecond, between which other work may use the CPU.
//
// A client's write wakes about ten threads in turn. If all CPUs are busy, each of them can wait for the kernel's next
// tick, which takes several times as long as the whole write. Pauses between batches cannot prevent that.
//
// If compactions or other programs saturate the CPUs, however, each yield gives whole time slices away. A batch would
// then hold its fence for seconds, time out, and be sent again. A long wait therefore earns a longer slice.
type yielder struct {
	work  int
	until time.Time // the earliest end of the current slice
}

const (
	// waitPerWork is the ratio of a yield's duration to the slice that it earns.
	waitPerWork = 4
	// maxEarnedSlice is about as long as the kernel lets any other thread run.
	maxEarnedSlice = 2 * time.Millisecond
)

// did accounts for a record of the given size.
func (y *yielder) did(bytes int) {
	const perRecord, slice = 256, 32 << 10
	y.work += perRecord + bytes
	if y.work >= slice {
		y.work = 0
		y.endSlice(yieldCPU)
	}
}

// endSlice calls yield, unless the previous call has earned more time.
func (y *yielder) endSlice(yield func()) {
	began := time.Now()
	if began.Before(y.until) {
		return
	}
	yield()
	now := time.Now()
	y.until = now.Add(min(now.Sub(began)/waitPerWork, maxEarnedSlice))
}

func yieldCPU() {
	hugepages.Postpone()
	runtime.Gosched()
	yieldThread()
}
