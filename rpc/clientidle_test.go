package rpc_test

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/internal/link"
	"github.com/chordkv/chord/rpc/internal/metrics"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// countedPipe is a connection that is counted until it is closed.
type countedPipe struct {
	net.Conn
	open   *atomic.Int32
	closed atomic.Bool
}

func (c *countedPipe) Close() error {
	if !c.closed.Swap(true) {
		c.open.Add(-1)
	}
	return c.Conn.Close()
}

// A client that asks nothing has no connection of gRPC, but those of its watches, and makes one when it asks again.
func TestClientLeavesGRPC(t *testing.T) {
	bubble(t, func(t *testing.T) {
		news := make(chan struct{})
		lis := newPipes()
		proc := &stub{watch: func(ctx context.Context, _ []byte, _ node.Version, tell func(node.Result) error) error {
			select {
			case <-news:
				return tell(node.Result{Found: true, Version: node.Version{Time: 1}})
			case <-ctx.Done():
				return ctx.Err()
			}
		}}
		proc.alone(lis.Addr().String())
		s := serveOn(t, lis, proc, rpc.ServerOptions{})
		var open atomic.Int32
		c := newClient(t, s.addr, nil, grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
			conn, err := lis.dial(ctx, addr)
			if err != nil {
				return nil, err
			}
			open.Add(1)
			return &countedPipe{Conn: conn, open: &open}, nil
		}))
		ask := func(connections int32) {
			t.Helper()
			if _, err := c.Ring(t.Context(), nil); err != nil {
				t.Error(err)
			}
			if n := open.Load(); n != connections {
				t.Errorf("there are %d connections after a question, want %d", n, connections)
			}
			time.Sleep(time.Minute)
			if n := open.Load(); n != connections-1 {
				t.Errorf("there are %d connections a minute after a question, want %d", n, connections-1)
			}
		}
		ask(1)
		ask(1)
		seen, told := errors.New("seen"), make(chan error, 1)
		go func() { told <- c.Watch(t.Context(), key(1), node.Version{}, func(node.Result) error { return seen }) }()
		synctest.Wait()
		ask(2)
		close(news)
		if err := <-told; err != seen {
			t.Errorf("a watch that waited for minutes: %v", err)
		}
	})
}

// Who waits on a stream of frames learns that the server stands still, also if the connection on which that is asked
// has been closed meanwhile.
func TestStallWithoutGRPC(t *testing.T) {
	bubble(t, func(t *testing.T) {
		ctx := within(t, 10*time.Second)
		addr, freeze := freezing(t, serve(t, &stub{}, rpc.ServerOptions{}).addr)
		options := append(link.DialOptions(1<<20), grpc.WithIdleTimeout(time.Millisecond))
		how := link.FramesWith(nil, 1<<20).With(metrics.Into(nil).Traffic(""), nil)
		l, err := link.Dial(addr, 100*time.Millisecond, nil, how, append(options, link.WithPass(nil)...)...)
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		ops := l.Ops(nil)
		defer ops.Close()
		get := func() error {
			_, err := ops.Call(ctx, &wire.OpCall{Op: node.Op{Kind: node.OpGet, Key: key(1)}, Direct: true, Timeout: 10_000}, 100)
			return err
		}
		if err := get(); err != nil {
			t.Fatal(err)
		}
		for state := l.GetState(); state != connectivity.Idle; state = l.GetState() {
			if !l.WaitForStateChange(ctx, state) {
				t.Fatalf("the connection of gRPC is %v", state)
			}
		}
		freeze()
		if err := get(); !errors.Is(err, node.ErrUnreachable) || ctx.Err() != nil {
			t.Errorf("got %v, want unreachable", err)
		}
	})
}
