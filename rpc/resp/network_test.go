package resp

import (
	"context"
	"net"
	"testing"
	"time"

	"google.golang.org/grpc/test/bufconn"

	"github.com/chordkv/chord/internal/doortest"
	"github.com/chordkv/chord/internal/raced"
	"github.com/chordkv/chord/rpc/internal/link"
)

// inBubble runs a test in virtual time, so that TTLs and deadlines do not depend on the speed of the machine.
func inBubble(t *testing.T, test func(t *testing.T)) {
	t.Helper()
	raced.Bubble(t, func(t *testing.T) {
		// Virtual time stops when the test returns, so goroutines that only wait for a timer must finish first.
		t.Cleanup(func() { time.Sleep(time.Minute) })
		test(t)
	})
}

// memListener is an in-memory listener with a TCP address.
type memListener struct {
	*bufconn.Listener
	addr net.Addr
}

func listen(port int) memListener {
	return memListener{bufconn.Listen(1 << 20), &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: port}}
}

func (l memListener) Addr() net.Addr { return l.addr }

func (l memListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, net.ErrClosed // servers retry after any other error
	}
	return c, nil
}

// startRing starts a ring of n servers on an in-memory network.
func startRing(t *testing.T, n int) []*doortest.Process {
	var listeners []net.Listener
	byAddr := make(map[string]memListener)
	for i := range n {
		l := listen(1 + i)
		listeners, byAddr[l.addr.String()] = append(listeners, l), l
	}
	dial := func(ctx context.Context, _, addr string) (net.Conn, error) { return byAddr[addr].DialContext(ctx) }
	t.Cleanup(link.ReplaceNetwork(dial))
	return doortest.StartOn(t, listeners, dial)
}
