//go:build !linux || race

package rawio

import "syscall"

// Only Linux has a stable interface for raw system calls. The race detector also needs the ordinary calls, because they
// tell it that a write happens before the read of the same bytes.

func read(fd uintptr, b []byte) (int, error)  { return syscall.Read(int(fd), b) }
func write(fd uintptr, b []byte) (int, error) { return syscall.Write(int(fd), b) }

func writeMany([]Output) {}
