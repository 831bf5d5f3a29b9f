package store

import (
	"bytes"
	"fmt"
	"os"
	"sync/atomic"
	"time"
)

// machineRoom tells a cache whether it may grow. The default size of a cache ignores other programs, and several
// servers may share a machine.
type machineRoom struct {
	checked atomic.Int64 // Unix time in seconds
	short   atomic.Bool
}

// available reports whether the machine had memory to spare within the last second.
func (m *machineRoom) available() bool {
	now := time.Now().Unix()
	if last := m.checked.Swap(now); last != now {
		meminfo, _ := os.ReadFile("/proc/meminfo") // only Linux has it
		m.short.Store(shortOfMemory(meminfo))
	}
	return !m.short.Load()
}

// shortOfMemory reports whether less than a quarter of the memory is available. That includes the page cache, which the
// tables need.
func shortOfMemory(meminfo []byte) bool {
	var total, available int64
	_, afterTotal, _ := bytes.Cut(meminfo, []byte("MemTotal:"))
	_, afterAvailable, _ := bytes.Cut(meminfo, []byte("MemAvailable:"))
	_, _ = fmt.Sscan(string(afterTotal), &total) // zero after an error
	_, err := fmt.Sscan(string(afterAvailable), &available)
	return err == nil && available < total/4
}
