package main

import (
	"bytes"
	"os"
	"strconv"
	"strings"
	"time"
)

// usage is what a server has consumed. It is zero on systems other than Linux.
type usage struct {
	cpu      time.Duration
	resident int // bytes
}

// usages returns the current usage of each server, or of each machine of a cluster.
func (s *system) usages() []usage {
	all := make([]usage, len(s.pids))
	if s.cluster {
		all = make([]usage, len(s.addrs))
	}
	for i, pid := range s.pids {
		stat, _ := os.ReadFile("/proc/" + pid + "/stat")
		used, sum := parseUsage(stat), &all[i%len(all)]
		sum.cpu, sum.resident = sum.cpu+used.cpu, sum.resident+used.resident
	}
	return all
}

// parseUsage reads utime, stime and rss from the content of /proc/PID/stat. It returns zero if they are missing.
func parseUsage(stat []byte) usage {
	const tick = 10 * time.Millisecond // USER_HZ is 100
	// The second field is the program's name in parentheses, and may contain spaces.
	fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
	if len(fields) < 22 {
		return usage{}
	}
	user, _ := strconv.Atoi(fields[11])
	kernel, _ := strconv.Atoi(fields[12])
	pages, _ := strconv.Atoi(fields[21])
	return usage{time.Duration(user+kernel) * tick, pages * os.Getpagesize()}
}

// highest returns the most CPU time that any server has used between two readings, and the most resident memory that
// any server has at the second reading.
func highest(before, after []usage) (most usage) {
	for i := range before {
		most = usage{max(most.cpu, after[i].cpu-before[i].cpu), max(most.resident, after[i].resident)}
	}
	return most
}

const (
	idleWindow  = 100 * time.Millisecond
	maxIdleWait = 10 * time.Second
)

// awaitIdle waits until no server uses more than a fifth of a core, but at most for maxIdleWait. After large writes,
// compactions continue for longer than a measurement takes.
func awaitIdle(usages func() []usage, sleep func(time.Duration)) {
	before := usages()
	for left := maxIdleWait; len(before) > 0 && left > 0; left -= idleWindow {
		sleep(idleWindow)
		after := usages()
		if highest(before, after).cpu <= idleWindow/5 {
			return
		}
		before = after
	}
}
