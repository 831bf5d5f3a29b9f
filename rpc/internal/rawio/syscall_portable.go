//go:build !linux || race

package rawio

import "syscall"

// Only Linux has a stable interface for raw calls. The race detector needs the ordinary calls, from which it learns
// that a write happens before the read of the same bytes.

func read(fd uintptr, b []byte) (int, error)  { return syscall.Read(int(fd), b) }
func write(fd uintptr, b []byte) (int, error) { return syscall.Write(int(fd), b) }
