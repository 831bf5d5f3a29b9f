//go:build !unix

package resp

// INFO omits the process's CPU time and resident set size on these systems.

func cpuLines() [][2]any { return nil }

func residentBytes() int64 { return 0 }
