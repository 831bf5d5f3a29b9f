//go:build unix

package resp

import (
	"net"
	"os"
	"syscall"
	"testing"
)

// socketPair returns two connected sockets.
func socketPair(t *testing.T) (ends [2]*net.UnixConn) {
	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err != nil {
		t.Fatal(err)
	}
	for i, fd := range fds {
		file := os.NewFile(uintptr(fd), "socket")
		c, err := net.FileConn(file)
		_ = file.Close() // c has a copy
		if err != nil {
			t.Fatal(err)
		}
		ends[i] = c.(*net.UnixConn)
	}
	return ends
}
