//go:build linux || darwin

package keycache

import "golang.org/x/sys/unix"

// allocate returns zeroed memory outside the Go heap. Within the heap, a cache would raise the amount of garbage that
// the collector tolerates, and so would cost a multiple of its size.
func allocate(bytes int) ([]byte, error) {
	return unix.Mmap(-1, 0, bytes, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE|unix.MAP_NORESERVE)
}

func release(memory []byte) error { return unix.Munmap(memory) }
