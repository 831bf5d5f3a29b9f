package host

import (
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/prometheus/procfs"
)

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
