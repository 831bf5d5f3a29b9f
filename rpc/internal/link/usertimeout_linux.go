package link

import (
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// LimitUnacknowledged sets TCP_USER_TIMEOUT, which breaks the connection if sent data remains unacknowledged for d.
// That happens when the peer's machine is down, or when the peer has stopped reading and its receive buffer is full.
// gRPC sets this option itself only on connections that are not wrapped.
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
