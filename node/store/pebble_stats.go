package store

import (
	"runtime/debug"
	"strings"
	"time"
)

// pauseTableStats sleeps if it is called from the goroutine with which Pebble collects the statistics of its tables.
// That goroutine retries an unreadable table at once, and would occupy a processor for as long as the table has the
// only copy of its records. Flushes and compactions report their errors through the same callback, but hold the
// database's lock meanwhile, and only the stack tells them apart.
func pauseTableStats() {
	if strings.Contains(string(debug.Stack()), "scanReadStateTableStats") {
		time.Sleep(corruptionPause)
	}
}
