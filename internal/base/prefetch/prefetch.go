//go:build amd64 || arm64

package prefetch

import "unsafe"

// Line starts loading the cache line that contains an address. It is only a hint: it never faults, and it needs no
// lock, because the program cannot observe it.
//
//go:noescape
func Line(address unsafe.Pointer)
