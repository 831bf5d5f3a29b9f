package rpc_test

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
)

// Whatever host and port somebody types reaches the dialer as it is, also what means something to gRPC, or in a URL.
func TestAddressesAreNoURLs(t *testing.T) {
	for _, addr := range []string{
		"127.0.0.1:7400", "example.com:7400", "example.com.:7400", "my_host:http", "[::1]:7400", "[fe80::1%eth0]:7400", "[fe80::1%25]:7400",
		"dns:7400", "unix:7400", "unix-abstract:7400", "passthrough:7400", "xds:7400", "http:7400", "localhost:7400", ":7400",
		"host%2Fname:7400", "a/b:7400", "a?b=c:7400", "a#b:7400", "user@host:7400", "b\u00fccher.example:7400",
	} {
		runBubble(t, addr, func(t *testing.T) {
			lis := listen(t, "127.0.0.1:0")
			serveOn(t, lis, &stub{}, rpc.ServerOptions{})
			var dialed atomic.Value
			dial := func(ctx context.Context, got string) (net.Conn, error) {
				dialed.Store(got)
				return dialRaw(ctx, lis.Addr().String())
			}
			conn, err := rpc.NewConn(addr, grpc.WithContextDialer(dial))
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			if _, err := chordv1.NewRingServiceClient(conn).Hello(within(t, 10*time.Second), &chordv1.HelloRequest{Protocol: 1}); err != nil {
				t.Errorf("hello: %v", err)
			}
			if got := dialed.Load(); got != addr {
				t.Errorf("dialed %q, want %q", got, addr)
			}
		})
	}
}

// A client finds a ring that has moved by the name that it was given: each attempt to connect asks anew where that is.
func TestClientFindsARingThatMoved(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const name = "ring.example:7400"
		var at atomic.Value // where the name leads
		start := func() *served {
			lis := listen(t, "127.0.0.1:0")
			at.Store(lis.Addr().String())
			proc := &stub{do: func(context.Context, node.Op) (node.Result, error) { return node.Result{}, nil }}
			proc.neighbors = func(id ring.ID) (ring.View, error) { return ring.View{}, node.ErrNotReady }
			return serveOn(t, lis, proc, rpc.ServerOptions{})
		}
		old := start()
		cfg := rpc.DefaultClientConfig(name)
		cfg.DialOptions = []grpc.DialOption{grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
			if addr != name {
				return nil, errors.New("another address: " + addr)
			}
			return dialRaw(ctx, at.Load().(string))
		})}
		c, err := rpc.NewClient(cfg)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if _, err := c.Get(t.Context(), []byte("k"), node.LevelQuorum); err != nil {
			t.Fatal(err)
		}
		old.Stop()
		start()
		if _, err := c.Get(t.Context(), []byte("k"), node.LevelQuorum); err != nil {
			t.Errorf("after the ring has moved: %v", err)
		}
	})
}
