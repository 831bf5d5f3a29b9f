package host

import (
	"cmp"
	"context"
	"math"
	"os"
	"path/filepath"
	"runtime/debug"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"github.com/prometheus/procfs"
	"github.com/rs/zerolog"

	"github.com/chordkv/chord/internal/base/platform"
	"github.com/chordkv/chord/node/store"
)

// Memory returns the bytes of memory available to this program: the smallest of physical memory, the cgroup limits,
// GOMEMLIMIT and the limit of a 32-bit program. It returns 0 if none of them is known.
func Memory() int64 {
	if set := userLimit(); set != math.MaxInt64 {
		return min(set, cmp.Or(machineMemory(), math.MaxInt64))
	}
	return machineMemory()
}

// userLimit is GOMEMLIMIT, or what the program has set before its first process.
var userLimit = sync.OnceValue(func() int64 { return debug.SetMemoryLimit(-1) })

var machineMemory = sync.OnceValue(func() int64 {
	least := uint64(platform.MaxMemory())
	for _, limit := range []memlimit.Provider{memlimit.FromSystem, memlimit.FromCgroup, cgroupMemoryHigh} {
		if bytes, err := limit(); err == nil {
			least = min(least, bytes)
		}
	}
	if least == math.MaxInt64 {
		return 0
	}
	return int64(least)
})

// cgroupMemoryHigh returns the lowest memory.high that applies to this process, or math.MaxInt64 if there is none.
// systemd's MemoryHigh= sets this cgroup v2 limit, above which the kernel throttles the process. Package memlimit only
// reads memory.max.
func cgroupMemoryHigh() (uint64, error) {
	cgroups, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return 0, err
	}
	mounts, err := procfs.GetMounts()
	if err != nil {
		return 0, err
	}
	return memoryHigh(string(cgroups), mounts), nil
}

// memoryHigh returns the lowest memory.high of a process's cgroup and its visible ancestors. cgroups is the content of
// /proc/PID/cgroup.
func memoryHigh(cgroups string, mounts []*procfs.MountInfo) uint64 {
	lowest := uint64(math.MaxInt64)
	for line := range strings.Lines(cgroups) {
		group, v2 := strings.CutPrefix(strings.TrimSpace(line), "0::")
		if !v2 {
			continue
		}
		for _, m := range mounts {
			dir, err := filepath.Rel(m.Root, group) // a container may mount only its own subtree
			if m.FSType != "cgroup2" || err != nil || !filepath.IsLocal(dir) {
				continue
			}
			for ; ; dir = filepath.Dir(dir) {
				text, _ := os.ReadFile(filepath.Join(m.MountPoint, dir, "memory.high")) // missing or "max": no limit
				if limit, err := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64); err == nil {
					lowest = min(lowest, limit)
				}
				if dir == "." {
					break
				}
			}
		}
	}
	return lowest
}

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
func watchMemory(ctx context.Context, capacity *store.Capacity, log zerolog.Logger) {
	machine, err := procfs.NewDefaultFS()
	if err != nil || capacity == nil {
		return
	}
	var lastFreed time.Time
	for sleepFor(ctx, memoryInterval) {
		info, err := machine.Meminfo()
		if err != nil {
			return
		}
		short := isShort(info)
		if capacity.SetShort(short) {
			message := "the machine has enough available memory again; accepting writes"
			if short {
				message = "the machine is nearly out of memory; rejecting writes"
			}
			log.Warn().Bool("short", short).Msg(message)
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
