package host

import (
	"context"
	"runtime/debug"
	"time"

	"github.com/prometheus/procfs"
)

const (
	memoryInterval = 500 * time.Millisecond
	// memoryReserve is the part of the machine's memory below which there is hardly any left.
	memoryReserve = 16
	// freeMemoryInterval is the time between attempts to return free heap memory to a machine that is short of it.
	freeMemoryInterval = 10 * time.Second
)

// watchMemory has writes refused while the machine is short of memory, until ctx ends: other programs take some too,
// and several processes that each have their share may have more than there is. Where nothing tells, nothing is
// refused.
func (e *env) watchMemory(ctx context.Context) {
	machine, err := procfs.NewDefaultFS()
	if err != nil || e.options.capacity == nil {
		return
	}
	var lastFreed time.Time
	for e.live.Sleep(ctx, memoryInterval) == nil {
		info, err := machine.Meminfo()
		if err != nil {
			return
		}
		short := isShort(info)
		if e.options.capacity.SetShort(short) {
			message := "the machine has enough available memory again; accepting writes"
			if short {
				message = "the machine is nearly out of memory; rejecting writes"
			}
			e.log.Warn().Bool("short", short).Msg(message)
		}
		if short && time.Since(lastFreed) > freeMemoryInterval {
			debug.FreeOSMemory()
			lastFreed = time.Now()
		}
	}
}

func isShort(info procfs.Meminfo) bool {
	return info.MemTotal != nil && info.MemAvailable != nil && *info.MemAvailable < *info.MemTotal/memoryReserve
}
