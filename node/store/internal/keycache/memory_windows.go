package keycache

import (
	"os"
	"unsafe"

	"golang.org/x/sys/windows"
)

// allocate returns zeroed memory outside the Go heap. All of it counts toward the system's commit limit, but a page
// takes physical memory only once it is used.
func allocate(bytes int) ([]byte, error) {
	address, err := windows.VirtualAlloc(0, uintptr(bytes), windows.MEM_RESERVE|windows.MEM_COMMIT, windows.PAGE_READWRITE)
	if err != nil {
		return nil, os.NewSyscallError("VirtualAlloc", err)
	}
	return unsafe.Slice((*byte)(unsafe.Add(nil, address)), bytes), nil
}

func release(memory []byte) error {
	return windows.VirtualFree(uintptr(unsafe.Pointer(unsafe.SliceData(memory))), 0, windows.MEM_RELEASE)
}
