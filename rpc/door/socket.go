package door

import (
	"cmp"
	"crypto/tls"
	"net"
	"syscall"

	"github.com/chordkv/chord/rpc/internal/rawio"
)

// socket is a connection that can also be written without waiting.
type socket struct {
	net.Conn
	raw syscall.RawConn // nil: it is none of the operating system's

	transport *tlsTransport // set if the connection comes from TLS
	received  bool          // the client has sent data, so any handshake is over

	// Of one writeNow.
	write   func(fd uintptr) bool
	from    []byte
	written int
	err     error
}

func (s *socket) init(nc net.Conn) {
	s.Conn, s.write = nc, s.writeSome
	if sc, ok := nc.(syscall.Conn); ok {
		s.raw, _ = sc.SyscallConn() // nil if it is closed already, which will be noticed
	} else if tc, ok := nc.(*tls.Conn); ok {
		s.transport, _ = tc.NetConn().(*tlsTransport)
	}
}

// writeNow writes what the operating system takes at once.
func (s *socket) writeNow(b []byte) (n int, err error) {
	if s.transport != nil {
		return s.writeTLS(b)
	}
	if s.raw == nil {
		return 0, nil
	}
	s.from, s.written, s.err = b, 0, nil
	err = s.raw.Write(s.write)
	s.from = nil
	return s.written, cmp.Or(s.err, err)
}

func (s *socket) writeSome(fd uintptr) bool {
	if s.written, s.err = rawio.Write(fd, s.from); s.err == syscall.EAGAIN {
		s.err = nil
	}
	return true
}
