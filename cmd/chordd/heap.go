package main

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync/atomic"
	"time"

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

// A generous allowance saves an idle server nothing, and in time its garbage would fill all of it. The allowance is
// therefore quietPercent after quietAfter without a collection, until two collections are less than busyWithin apart.
const (
	quietPercent           = 50
	quietAfter, busyWithin = 10 * time.Second, 2 * time.Second
)

// paceHeap keeps adjusting GOGC in the background. GOMEMLIMIT still bounds the heap.
func paceHeap() {
	type garbage struct{ _ *byte } // with a pointer, so that it shares no allocation with a live object
	collections := make(chan uint64, 1)
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	var after func(*garbage)
	after = func(g *garbage) {
		metrics.Read(live)
		select {
		case collections <- live[0].Value.Uint64():
		default:
		}
		runtime.SetFinalizer(g, after)
	}
	runtime.SetFinalizer(&garbage{}, after)
	debug.SetGCPercent(maxPercent)
	go followCollections(collections, func(percent int) { debug.SetGCPercent(percent) })
}

// followCollections receives the live bytes after each collection, until the channel is closed. It calls set only for a
// change, because setting GOGC stops the program for a moment.
func followCollections(collections <-chan uint64, set func(percent int)) {
	percent, last := maxPercent, time.Now()
	for quiet := time.NewTimer(quietAfter); ; {
		next := percent
		select {
		case <-quiet.C:
			next = quietPercent
		case live, open := <-collections:
			if !open {
				return
			}
			if percent != quietPercent || time.Since(last) < busyWithin {
				next = percentFor(live, storeInMemory.Load())
			}
			last = time.Now()
			quiet.Reset(quietAfter)
		}
		if next != percent {
			percent = next
			set(percent)
		}
	}
}
