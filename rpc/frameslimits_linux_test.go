package rpc_test

import (
	"net"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/access"
)

// noting is a listener that notes its connections.
type noting struct {
	net.Listener
	conns chan net.Conn
}

func (l noting) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err == nil {
		l.conns <- conn
	}
	return conn, err
}

// The system ends the stream of a client that has vanished, whether there are answers for it or not, but not of one
// that is slow.
func TestVanishedClientsAreNoticed(t *testing.T) {
	for name, test := range map[string]struct {
		opts rpc.ServerOptions
		pass *access.Pass
	}{
		"plaintext": {rpc.ServerOptions{}, nil},
		"encrypted": {rpc.ServerOptions{Access: access.NewGuard(certificates(ringKeys, 1))}, passOf(t, ringKeys, everything)},
	} {
		t.Run(name, func(t *testing.T) {
			lis := noting{listen(t, "127.0.0.1:0"), make(chan net.Conn, 10)}
			s := serveOn(t, lis, &stub{}, test.opts)
			if _, err := newClient(t, s.addr, test.pass).Get(t.Context(), key(1), node.LevelQuorum); err != nil {
				t.Fatal(err)
			}
			<-lis.conns // of gRPC
			raw, err := (<-lis.conns).(*net.TCPConn).SyscallConn()
			if err != nil {
				t.Fatal(err)
			}
			err = raw.Control(func(fd uintptr) {
				millis, err := unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT)
				if d := time.Duration(millis) * time.Millisecond; err != nil || d <= time.Minute || d > 5*time.Minute {
					t.Errorf("answers may be unread for %v (%v), want some minutes", d, err)
				}
				if on, err := unix.GetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_KEEPALIVE); err != nil || on == 0 {
					t.Errorf("silent clients are not probed: %v", err)
				}
			})
			if err != nil {
				t.Error(err)
			}
		})
	}
}
