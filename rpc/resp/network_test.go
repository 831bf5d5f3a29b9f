package resp

import (
	"bytes"
	"context"
	"net"
	"testing"
	"time"

	"google.golang.org/grpc/test/bufconn"

	"github.com/chordkv/chord/internal/testutil/doortest"
	"github.com/chordkv/chord/internal/testutil/raced"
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
	return memListener{bufconn.Listen(256 << 10), &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: port}}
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
func startRing(t *testing.T, n int) []*doortest.Process { return startSlowRing(t, n, 0) }

// startSlowRing is startRing with the given round-trip time.
func startSlowRing(t *testing.T, n int, roundTrip time.Duration) []*doortest.Process {
	var listeners []net.Listener
	byAddr := make(map[string]memListener)
	for i := range n {
		l := listen(1 + i)
		listeners, byAddr[l.addr.String()] = append(listeners, l), l
	}
	dial := func(ctx context.Context, _, addr string) (net.Conn, error) {
		c, err := byAddr[addr].DialContext(ctx)
		if err != nil || roundTrip == 0 {
			return c, err
		}
		return delay(c, roundTrip), nil
	}
	t.Cleanup(link.ReplaceNetwork(dial))
	return doortest.StartOn(t, listeners, dial)
}

// delayed is a connection whose writes arrive after a delay.
type delayed struct {
	net.Conn
	by     time.Duration
	queue  chan packet
	closed context.Context
	close  context.CancelFunc
}

type packet struct {
	bytes []byte
	due   time.Time
}

func delay(c net.Conn, by time.Duration) net.Conn {
	d := &delayed{Conn: c, by: by, queue: make(chan packet, 1024)}
	d.closed, d.close = context.WithCancel(context.Background())
	go func() {
		defer d.Close()
		for {
			select {
			case p := <-d.queue:
				time.Sleep(time.Until(p.due))
				if _, err := c.Write(p.bytes); err != nil {
					return
				}
			case <-d.closed.Done():
				return
			}
		}
	}()
	return d
}

func (d *delayed) Write(b []byte) (int, error) {
	select {
	case d.queue <- packet{bytes.Clone(b), time.Now().Add(d.by)}:
		return len(b), nil
	case <-d.closed.Done():
		return 0, net.ErrClosed
	}
}

func (d *delayed) Close() error {
	d.close()
	return d.Conn.Close()
}
