package main

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync/atomic"

	"github.com/chordkv/chord/internal/host"
)

// A small heap holds mostly short-lived messages, and collecting whenever it doubles takes a quarter of the CPU under
// load. A large heap holds mostly in-memory records, where a generous garbage allowance would waste memory. So the
// allowance is four times the live heap while that is small, and half of it plus garbageAllowance when it is large.
//
// A server without a disk allocates no blocks for its reads, and needs its memory for records. Its garbageAllowance
// therefore shrinks to zero as the heap grows.
const (
	maxPercent       = 400
	garbageAllowance = 32 << 20
)

// storeInMemory is set once the server is known to have an in-memory store.
var storeInMemory atomic.Bool

// percentFor returns GOGC for a heap with the given number of live bytes.
func percentFor(live uint64, inMemory bool) int {
	allowance := uint64(garbageAllowance)
	if inMemory {
		allowance -= min(allowance, live/4)
	}
	return int(min(maxPercent, 50+100*allowance/max(live, 1)))
}

// heapLimit returns the part of the available memory that the Go runtime may use. The rest is for the program's code
// and the kernel's socket buffers. A store on disk also keeps its cache and memtables outside the heap.
func heapLimit(available int64, onDisk bool) int64 {
	limit := available / 4 * 3
	if onDisk {
		return limit - max(min(available/4, 64<<20), available/16) // the second is the default cache
	}
	return limit
}

// boundHeap makes the garbage collector run more often near heapLimit, unless the user has set GOMEMLIMIT.
func boundHeap(onDisk bool) {
	if available := host.Memory(); available > 0 && os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(heapLimit(available, onDisk))
	}
}

// paceHeap sets GOGC after each collection, by what that has left. GOMEMLIMIT still bounds the heap.
func paceHeap() {
	type collected struct{ _ *byte } // with a pointer, or it may share its memory with what stays
	percent := maxPercent
	debug.SetGCPercent(percent)
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	var after func(*collected)
	after = func(c *collected) {
		metrics.Read(live)
		if now := percentFor(live[0].Value.Uint64(), storeInMemory.Load()); now != percent { // setting it stops everything for a moment
			percent = now
			debug.SetGCPercent(now)
		}
		runtime.SetFinalizer(c, after)
	}
	runtime.SetFinalizer(&collected{}, after)
}
