//go:build linux && !race

package rawio

import (
	"syscall"
	"unsafe"
)

// maxCall limits the bytes of one system call, because the garbage collector cannot stop a goroutine during the call.
const maxCall = 64 << 10

func read(fd uintptr, b []byte) (int, error)  { return call(syscall.SYS_READ, fd, b) }
func write(fd uintptr, b []byte) (int, error) { return call(syscall.SYS_WRITE, fd, b) }

func call(number, fd uintptr, b []byte) (int, error) {
	n, _, errno := syscall.RawSyscall(number, fd, uintptr(unsafe.Pointer(unsafe.SliceData(b))), uintptr(min(len(b), maxCall)))
	if errno != 0 {
		return 0, errno
	}
	return int(n), nil
}
