package rpc_test

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/access"
)

// faultyListener can make the connections that it has accepted slow, or silently drop their traffic.
type faultyListener struct {
	net.Listener
	readDelay atomic.Int64 // before each read of at most 16 KiB

	mu    sync.Mutex
	conns []*faultyConn
}

type faultyConn struct {
	net.Conn
	listener          *faultyListener
	dropIn, dropOut   atomic.Bool
	grpc              atomic.Bool  // it began with the HTTP/2 preface
	received, written atomic.Int64 // number of reads and writes
}

func (l *faultyListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.conns = append(l.conns, &faultyConn{Conn: conn, listener: l})
	return l.conns[len(l.conns)-1], nil
}

// frames returns the frames connections of the only caller, whose first connection is for gRPC. A client opens more
// gRPC connections to refresh its list of servers.
func (l *faultyListener) frames() []*faultyConn {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(l.conns[1:]), func(c *faultyConn) bool { return c.grpc.Load() })
}

func (c *faultyConn) Read(b []byte) (int, error) {
	for {
		n, err := c.Conn.Read(b[:min(len(b), 16<<10)])
		if err != nil || !c.dropIn.Load() {
			if c.received.Add(1) == 1 {
				c.grpc.Store(bytes.HasPrefix(b[:n], []byte("P")))
			}
			time.Sleep(time.Duration(c.listener.readDelay.Load()))
			return n, err
		}
	}
}

func (c *faultyConn) Write(b []byte) (int, error) {
	c.written.Add(1)
	if c.dropOut.Load() {
		return len(b), nil
	}
	return c.Conn.Write(b)
}

func serveFaulty(t *testing.T, proc *stub, opts rpc.ServerOptions) (*faultyListener, ring.Ref) {
	t.Helper()
	lis := &faultyListener{Listener: listen(t, "127.0.0.1:0")}
	return lis, ring.Ref{Addr: serveOn(t, lis, proc, opts).addr}
}

// defaultPeers returns Peers with the timeouts of a real server.
func defaultPeers(t *testing.T, opts ...rpc.PeersOption) *rpc.Peers {
	t.Helper()
	local := newLocal(2, "127.0.0.1:1")
	local.Config = node.DefaultConfig()
	peers := rpc.NewPeers(local, opts...)
	t.Cleanup(peers.Close)
	return peers
}

// A frames connection that silently drops its traffic is replaced within seconds, although gRPC to the same server
// keeps working. That holds whether callers time out quickly or would wait for a minute.
func TestDeadConnectionIsReplaced(t *testing.T) {
	put := node.Op{Kind: node.OpPut, Key: key(1)}
	for name, test := range map[string]struct {
		caller          string
		timeout         time.Duration
		dropIn, dropOut bool
		encrypted       bool
	}{
		"records":         {"apply", 1500 * time.Millisecond, true, true, false},
		"operations":      {"do", 1500 * time.Millisecond, true, true, false},
		"client":          {"client", 1500 * time.Millisecond, true, true, false},
		"short deadlines": {"apply", 100 * time.Millisecond, true, true, false},
		"long deadline":   {"apply", time.Minute, true, true, false},
		"requests only":   {"apply", 1500 * time.Millisecond, true, false, false},
		"replies only":    {"apply", 1500 * time.Millisecond, false, true, false},
		"encrypted":       {"apply", 1500 * time.Millisecond, true, true, true},
	} {
		runBubble(t, name, func(t *testing.T) {
			var opts rpc.ServerOptions
			var secure []rpc.PeersOption
			if test.encrypted {
				opts.Access = access.NewGuard(certificates(ringKeys, 1))
				secure = append(secure, rpc.WithPeerAccess(certificates(ringKeys, 2)))
			}
			lis, to := serveFaulty(t, &stub{}, opts)
			peers, c := defaultPeers(t, secure...), newClient(t, to.Addr, nil)
			call := func() error {
				switch ctx := within(t, test.timeout); test.caller {
				case "apply":
					return second(peers.Apply(ctx, memberAt(to), node.Ballot{}, []node.Record{record(1)}, nil))
				case "do":
					return second(peers.Do(ctx, to, put))
				default:
					return second(c.Do(ctx, put))
				}
			}
			if err := call(); err != nil {
				t.Fatal(err)
			}
			lis.frames()[0].dropIn.Store(test.dropIn)
			lis.frames()[0].dropOut.Store(test.dropOut)

			began := time.Now()
			first := call()
			if !errors.Is(first, node.ErrUnreachable) || !rpc.MaybeApplied(first) {
				t.Errorf("a call on the dead connection: got %v, want unreachable with an unknown outcome", first)
			}
			err := first
			for err != nil && time.Since(began) < 10*time.Second {
				err = call()
			}
			// Detection takes up to 3 s: two checks for silence and the ping's timeout. A client then waits for a random
			// backoff before it retries.
			if took := time.Since(began); err != nil || took > 5*time.Second {
				t.Errorf("got %v after %v, want success within 5s", err, took)
			}
			if n := len(lis.frames()); n != 2 {
				t.Errorf("got %d frames connections, want the dead one and its replacement", n)
			}
		})
	}
}

// A stream that is silent for a legitimate reason keeps its connection and its calls.
func TestSlowConnectionIsKept(t *testing.T) {
	const delay = 20 * time.Second
	small, large := []byte("v"), make([]byte, 1<<20)
	for name, test := range map[string]struct {
		calls       int
		op          node.Op
		opts        rpc.ServerOptions
		slowNetwork bool
	}{
		"slow operation":   {calls: 1, op: node.Op{Kind: node.OpPut, Value: small}},
		"full window":      {calls: 4200, op: node.Op{Kind: node.OpPut, Value: small}},
		"unread responses": {calls: 3, op: node.Op{Kind: node.OpGet}, opts: rpc.ServerOptions{MaxUnread: 1}},
		"slow network":     {calls: 1, op: node.Op{Kind: node.OpPut, Value: large}, slowNetwork: true},
	} {
		runBubble(t, name, func(t *testing.T) {
			ready := make(chan struct{})
			time.AfterFunc(delay, func() { close(ready) })
			lis, to := serveFaulty(t, &stub{serve: func(_ context.Context, op node.Op) (node.Result, error) {
				if string(op.Key) != "connect" {
					<-ready
				}
				return node.Result{}, nil
			}}, test.opts)
			peers, ctx := defaultPeers(t), within(t, time.Minute)
			if _, err := peers.Do(ctx, to, node.Op{Kind: node.OpPut, Key: []byte("connect")}); err != nil {
				t.Fatal(err)
			}
			if test.slowNetwork {
				lis.readDelay.Store(int64(100 * time.Millisecond))
			}
			errs := make([]error, test.calls)
			var calls sync.WaitGroup
			for i := range errs {
				calls.Go(func() {
					op := test.op
					op.Key = key(i)
					_, errs[i] = peers.Do(ctx, to, op)
				})
			}
			calls.Wait()
			if err := cmp.Or(errs...); err != nil || len(lis.frames()) != 1 {
				t.Errorf("got %v and %d frames connections, want success on the first", err, len(lis.frames()))
			}
		})
	}
}

// A client keeps its connection while it waits for the server to finish the requests of other clients.
func TestConnectionIsKeptWhileServerIsLoaded(t *testing.T) {
	bubble(t, func(t *testing.T) {
		ready := make(chan struct{})
		time.AfterFunc(20*time.Second, func() { close(ready) })
		proc := &stub{do: func(context.Context, node.Op) (node.Result, error) {
			<-ready
			return node.Result{}, nil
		}}
		cfg := rpc.DefaultClientConfig(serve(t, proc, rpc.ServerOptions{MaxLoad: 1}).addr)
		cfg.Timeout, cfg.AttemptTimeout = time.Minute, time.Minute
		value := make([]byte, 1<<20)
		var calls sync.WaitGroup
		for i := range 20 { // more than the smallest load limit admits
			calls.Go(func() {
				c, err := rpc.NewClient(cfg)
				if err != nil {
					t.Error(err)
					return
				}
				defer c.Close()
				// Without a request ID the write is not retried, so a closed connection shows as an error.
				if _, err := c.Do(t.Context(), node.Op{Kind: node.OpPut, Key: key(i), Value: value}); err != nil {
					t.Error(err)
				}
			})
		}
		calls.Wait()
	})
}

// A stream whose calls are answered promptly, and a stream without calls, carry neither pings nor heartbeats.
func TestHealthyConnectionIsNotPinged(t *testing.T) {
	bubble(t, func(t *testing.T) {
		lis, to := serveFaulty(t, &stub{serve: func(context.Context, node.Op) (node.Result, error) {
			time.Sleep(10 * time.Millisecond)
			return node.Result{}, nil
		}}, rpc.ServerOptions{})
		peers := defaultPeers(t)
		call := func() {
			if _, err := peers.Do(t.Context(), to, node.Op{Kind: node.OpGet, Key: key(1)}); err != nil {
				t.Fatal(err)
			}
		}
		call()
		conn := lis.frames()[0]
		received, written := conn.received.Load(), conn.written.Load()
		const calls = 500
		for range calls {
			call()
		}
		time.Sleep(30 * time.Second)
		if received, written = conn.received.Load()-received, conn.written.Load()-written; received != calls || written != calls {
			t.Errorf("%d calls took %d requests and %d replies", calls, received, written)
		}
	})
}
