package link

import (
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// LimitUnacknowledged has a connection break if what was sent on it is not acknowledged for so long, if the machine at
// the other end is gone, or if the other end has not read for so long and has no room for more. gRPC sees to that only
// where connections are not wrapped.
func LimitUnacknowledged(conn net.Conn, d time.Duration) error {
	tcp, ok := conn.(tcpConn)
	if !ok {
		return nil
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return err
	}
	var failed error
	err = raw.Control(func(fd uintptr) {
		failed = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(d.Milliseconds()))
	})
	if err != nil {
		return err
	}
	return failed
}

// tcpConn is a *net.TCPConn, or a connection that embeds one.
type tcpConn interface {
	syscall.Conn
	SetNoDelay(bool) error
}
