//go:build linux && !race

package rawio

import (
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// maxCall limits the bytes of one system call, because the garbage collector cannot stop a goroutine during the call.
const maxCall = 64 << 10

// These calls skip the checks of the file layer, which read(2) and write(2) pass through.
const sysRead, sysWrite = unix.SYS_RECVFROM, unix.SYS_SENDTO

func call(number, fd uintptr, b []byte) (int, error) {
	n, _, errno := syscall.RawSyscall6(number, fd, uintptr(unsafe.Pointer(unsafe.SliceData(b))), uintptr(min(len(b), maxCall)), 0, 0, 0)
	if errno != 0 {
		return 0, errno
	}
	return int(n), nil
}
