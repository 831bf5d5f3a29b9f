package main

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
)

// A small heap holds mostly short-lived messages, and collecting whenever it doubles takes a quarter of the CPU under
// load. A large heap holds mostly in-memory records, where a generous garbage allowance would waste memory. So the
// allowance is four times the live heap while that is small, and half of it plus garbageAllowance when it is large.
const (
	maxPercent       = 400
	garbageAllowance = 32 << 20
)

// percentFor returns GOGC for a heap of which so many bytes are live.
func percentFor(live uint64) int {
	return int(min(maxPercent, 50+100*garbageAllowance/max(live, 1)))
}

// boundHeap has garbage collected more often before the program takes all the memory that it can have. Some is not the
// heap's: the cache and the memtables, and what the system keeps for connections.
func boundHeap(most int64) {
	if most > 0 {
		debug.SetMemoryLimit(most/4*3 - min(most/4, 64<<20))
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
		if now := percentFor(live[0].Value.Uint64()); now != percent { // setting it stops everything for a moment
			percent = now
			debug.SetGCPercent(now)
		}
		runtime.SetFinalizer(c, after)
	}
	runtime.SetFinalizer(&collected{}, after)
}
