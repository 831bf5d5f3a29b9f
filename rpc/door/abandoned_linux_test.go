package door_test

import (
	"context"
	"net"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/chordkv/chord/rpc/door"
)

// dropPackets makes a socket ignore all packets, as if the network were partitioned.
func dropPackets(c *net.TCPConn) error {
	raw, err := c.SyscallConn()
	if err != nil {
		return err
	}
	filter := unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}}
	if closed := raw.Control(func(fd uintptr) {
		err = unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &filter)
	}); closed != nil {
		return closed
	}
	return err
}

// closingLines reports the end of its session.
type closingLines struct {
	lines
	closed chan struct{}
}

func (l *closingLines) Close() { close(l.closed) }

// The rest of a pipeline gets a new deadline only if its client is still there. The test needs the kernel's TCP, and
// therefore real time. A slow machine only lengthens the silence.
func TestAbandonedPipeline(t *testing.T) {
	const timeout, silence = 100 * time.Millisecond, 600 * time.Millisecond
	for name, leave := range map[string]func(*net.TCPConn) error{
		"closed": (*net.TCPConn).Close, "partitioned": dropPackets, "half-closed": (*net.TCPConn).CloseWrite,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			began, left, wrote := make(chan struct{}), make(chan struct{}), false
			session := &closingLines{closed: make(chan struct{}), lines: lines{map[string]func(context.Context, *door.Run){
				"slow": func(_ context.Context, r *door.Run) {
					close(began)
					<-left
					time.Sleep(silence)
					r.OwnTimeout = true
				},
				"write": func(context.Context, *door.Run) { wrote = true },
			}}}
			_, dial := serve(t, door.Config{Timeout: timeout, Open: func(net.Conn) door.Session { return session }}, nil)
			c := dial().(*net.TCPConn)
			say(t, c, "slow\nwrite\n")
			<-began
			if err := leave(c); err != nil {
				t.Error(err)
			}
			close(left)
			if name == "partitioned" { // the client gives up
				time.Sleep(silence + timeout)
				_ = c.SetLinger(0) // never fails
				_ = c.Close()
			}
			<-session.closed
			if want := name == "half-closed"; wrote != want {
				t.Errorf("the second command ran: %t, want %t", wrote, want)
			}
		})
	}
}
