package hugepages

import "sync/atomic"

var postponed atomic.Bool

// Postpone delays further conversions by a few seconds. A conversion occupies a CPU for milliseconds and blocks page
// faults, so clients would notice it beside a bulk copy, which occupies another CPU and keeps touching new memory.
func Postpone() { postponed.Store(true) }
