package doortest

import (
	"context"
	"net"
	"testing"
	"time"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/rpc"
)

// StartPartitioned is StartOn for a plaintext ring whose links can fail. While cut reports true for two addresses, the
// data between those servers waits, as it does in TCP.
func StartPartitioned(
	t testing.TB, listeners []net.Listener, dial func(ctx context.Context, network, addr string) (net.Conn, error), cut func(from, to string) bool,
) []*Process {
	t.Helper()
	var processes []*Process
	for _, l := range listeners {
		addr := l.Addr().String()
		links := rpc.WithPeerCredentials(cuttingCredentials{insecure.NewCredentials(), func(to string) bool { return cut(addr, to) }})
		self := func(ctx context.Context) (net.Conn, error) { return dial(ctx, "tcp", addr) }
		processes = append(processes, start(t, addr, l, self, nil, store.NewMemory(), links))
	}
	bootstrap(t, processes)
	return processes
}

// cuttingCredentials wraps the connections of one server. A dialer could not tell which server is calling.
type cuttingCredentials struct {
	credentials.TransportCredentials
	cut func(to string) bool
}

func (c cuttingCredentials) ClientHandshake(ctx context.Context, to string, conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	cuttable := &cuttableConn{Conn: conn, cut: func() bool { return c.cut(to) }}
	cuttable.open, cuttable.close = context.WithCancel(context.Background())
	return c.TransportCredentials.ClientHandshake(ctx, to, cuttable)
}

func (c cuttingCredentials) Clone() credentials.TransportCredentials { return c }

type cuttableConn struct {
	net.Conn
	cut   func() bool
	open  context.Context
	close context.CancelFunc
}

func (c *cuttableConn) wait() {
	for c.cut() && c.open.Err() == nil {
		select {
		case <-time.After(50 * time.Millisecond):
		case <-c.open.Done():
		}
	}
}

func (c *cuttableConn) Read(b []byte) (int, error) {
	defer c.wait()
	return c.Conn.Read(b)
}

func (c *cuttableConn) Write(b []byte) (int, error) {
	c.wait()
	n, err := c.Conn.Write(b)
	if err != nil {
		c.close() // gRPC retries calls without a pause until Read fails too, which would stop virtual time
	}
	return n, err
}

func (c *cuttableConn) Close() error {
	defer c.close()
	return c.Conn.Close()
}
