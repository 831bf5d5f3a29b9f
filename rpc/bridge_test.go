package rpc_test

import (
	"bytes"
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	grpcpeer "google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/chordkv/chord/internal/reach"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/access"
	"github.com/chordkv/chord/rpc/internal/link"
	"github.com/chordkv/chord/rpc/internal/peers"
)

// routedServer is a server that handles partial network faults.
type routedServer struct {
	ring.Ref
	local *rpc.Local
	table *reach.Table
	peers *rpc.Peers
	lost  atomic.Int32
}

// routedRing starts three servers. Each answers a get with its key.
func routedRing(t *testing.T, secured bool) (a, b, c *routedServer) {
	t.Helper()
	servers := routedServers(t, 3, secured)
	return servers[0], servers[1], servers[2]
}

func routedServers(t *testing.T, count byte, secured bool, prepare ...func(*rpc.Server)) (servers []*routedServer) {
	t.Helper()
	var addrs []string
	for n := byte(1); n <= count; n++ {
		lis := listen(t, "127.0.0.1:0")
		local := newLocal(n, lis.Addr().String())
		local.Config = node.DefaultConfig()
		s := &routedServer{Ref: ring.Ref{ID: local.Identity.Node(0), Addr: local.Addr}, local: local}
		s.table = reach.New(reach.Ring{
			Member:  func(addr string) bool { return slices.Contains(addrs, addr) },
			Bridges: func(peer string) reach.Candidates { return reach.Around(s.Addr, peer, nil, addrs) },
			Lost:    func(string) { s.lost.Add(1) },
			Back:    func(string) {},
		})
		options, opts := []rpc.PeersOption{rpc.WithReach(s.table)}, rpc.ServerOptions{}
		if secured {
			options = append(options, rpc.WithPeerAccess(certificates(ringKeys, n)))
			opts.Access = access.NewGuard(certificates(ringKeys, n))
		}
		s.peers = rpc.NewPeers(local, options...)
		t.Cleanup(s.peers.Close)
		echo := func(_ context.Context, op node.Op) (node.Result, error) {
			return node.Result{Found: true, Value: op.Key}, nil
		}
		serveAs(t, lis, local, &stub{serve: echo, do: echo}, opts, prepare...)
		addrs, servers = append(addrs, s.Addr), append(servers, s)
	}
	return servers
}

func (s *routedServer) greet(t *testing.T, others ...*routedServer) {
	t.Helper()
	for _, other := range others {
		if _, err := s.peers.Neighbors(within(t, time.Second), other.Ref); err != nil {
			t.Fatal(err)
		}
	}
}

// cutter drops the traffic of the connections to one address that are opened after it was installed. It spares those
// that a bridge opens, and records their bytes.
type cutter struct {
	cut      atomic.Bool
	noBridge atomic.Bool

	mu      sync.Mutex
	bridged []byte
}

func installCutter(t *testing.T, addr string) *cutter {
	c := new(cutter)
	t.Cleanup(link.ReplaceNetwork(func(ctx context.Context, network, to string) (net.Conn, error) {
		conn, err := memory.Dial(ctx, network, to)
		if err != nil || to != addr {
			return conn, err
		}
		_, byBridge := metadata.FromIncomingContext(ctx)
		return &cutConn{Conn: conn, cutter: c, byBridge: byBridge}, nil
	}))
	return c
}

type cutConn struct {
	net.Conn
	cutter   *cutter
	byBridge bool
}

func (c *cutConn) dropped() bool {
	return c.cutter.cut.Load() && (!c.byBridge || c.cutter.noBridge.Load())
}

func (c *cutConn) Write(b []byte) (int, error) {
	if c.dropped() {
		return len(b), nil
	}
	if c.byBridge {
		c.cutter.mu.Lock()
		c.cutter.bridged = append(c.cutter.bridged, b...)
		c.cutter.mu.Unlock()
	}
	return c.Conn.Write(b)
}

func (c *cutConn) Read(b []byte) (int, error) {
	for {
		n, err := c.Conn.Read(b)
		if err != nil || !c.dropped() {
			return n, err
		}
	}
}

// A ring call that is in flight when its link is cut still succeeds, through the third server. So do later operations.
// In a secured ring, that server sees only ciphertext.
func TestCutLinkIsBridged(t *testing.T) {
	for name, secured := range map[string]bool{"plaintext": false, "secured": true} {
		runBubble(t, name, func(t *testing.T) {
			a, b, c := routedRing(t, secured)
			c.greet(t, b)
			wire := installCutter(t, b.Addr)
			a.greet(t, b, c)
			wire.cut.Store(true)

			a.greet(t, b)
			if got, want := a.table.Route(b.Addr), (reach.Route{State: reach.Bridged, Via: c.Addr}); got != want || a.lost.Load() > 0 {
				t.Fatalf("route %v after %d losses, want %v after none", got, a.lost.Load(), want)
			}
			secret := []byte("a key that the bridge must not read")
			r, err := a.peers.Do(within(t, time.Second), b.Ref, node.Op{Kind: node.OpGet, Key: secret})
			if err != nil || !bytes.Equal(r.Value, secret) {
				t.Fatalf("through the bridge: got %q, %v", r.Value, err)
			}
			wire.mu.Lock()
			readable := bytes.Contains(wire.bridged, secret)
			wire.mu.Unlock()
			if readable == secured {
				t.Errorf("the key is readable at the bridge: %v", readable)
			}

			wire.cut.Store(false)
			eventually(t, "the direct route", func() bool { return a.table.Route(b.Addr) == reach.Route{} })
			a.greet(t, b)
		})
	}
}

// The servers form the chain a, b, c, d. The connections from a to d run inside those from a to c.
func TestBridgesNest(t *testing.T) {
	for name, secured := range map[string]bool{"plaintext": false, "secured": true} {
		runBubble(t, name, func(t *testing.T) {
			chain := routedServers(t, 4, secured)
			a, b, c, d := chain[0], chain[1], chain[2], chain[3]
			b.greet(t, c)
			c.greet(t, d)
			wire := new(cutter)
			t.Cleanup(link.ReplaceNetwork(func(ctx context.Context, network, to string) (net.Conn, error) {
				conn, err := memory.Dial(ctx, network, to)
				bridge := ""
				if caller, ok := grpcpeer.FromContext(ctx); ok {
					bridge = caller.LocalAddr.String()
				}
				linked := bridge == b.Addr && to == c.Addr || bridge == c.Addr && to == d.Addr
				if err != nil || to == b.Addr || linked {
					return conn, err
				}
				return &cutConn{Conn: conn, cutter: wire}, nil
			}))
			a.greet(t, b, c, d)
			wire.cut.Store(true)

			eventually(t, "a response from d", func() bool {
				r, err := a.peers.Do(within(t, time.Second), d.Ref, node.Op{Kind: node.OpGet, Key: key(1)})
				return err == nil && bytes.Equal(r.Value, key(1))
			})
			if toC, toD := a.table.Route(c.Addr), a.table.Route(d.Addr); toC.Via != b.Addr || toD.Via != c.Addr {
				t.Errorf("routes: %v to c and %v to d, want through %s and through %s", toC, toD, b.Addr, c.Addr)
			}
		})
	}
}

// If a firewall blocks only new connections, a client inside a server reaches a peer through the server's established
// connection to it.
func TestNewConnectionsAreBlocked(t *testing.T) {
	bubble(t, func(t *testing.T) {
		a, b, _ := routedRing(t, false)
		a.greet(t, b)
		t.Cleanup(link.ReplaceNetwork(func(ctx context.Context, network, to string) (net.Conn, error) {
			if _, byBridge := metadata.FromIncomingContext(ctx); !byBridge {
				<-ctx.Done()
				return nil, ctx.Err()
			}
			return memory.Dial(ctx, network, to)
		}))
		conn, err := link.NewConn(b.Addr, grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
			return peers.Connect(ctx, a.peers, addr)
		}))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if _, err := link.Greeting(within(t, time.Second), b.Addr, conn); err != nil || len(a.table.Links()) > 0 {
			t.Errorf("got %v and the links %v, want a response and only direct routes", err, a.table.Links())
		}
	})
}

// A server refuses a peer that it cannot call back, but neither a client nor a server that does not name itself.
func TestCallerWithoutAWayBack(t *testing.T) {
	bubble(t, func(t *testing.T) {
		a, deaf, _ := routedRing(t, false)
		wire := installCutter(t, deaf.Addr)
		a.greet(t, deaf)
		get := node.Op{Kind: node.OpGet, Key: key(1)}
		if _, err := deaf.peers.Do(within(t, time.Second), a.Ref, get); err != nil { // opens the stream before the fault
			t.Fatal(err)
		}
		wire.noBridge.Store(true)
		wire.cut.Store(true)

		began := time.Now()
		_, err := a.peers.Do(within(t, time.Minute), deaf.Ref, node.Op{Kind: node.OpPut, Key: key(1)})
		if took := time.Since(began); !errors.Is(err, node.ErrUnreachable) || errors.Is(err, context.DeadlineExceeded) || took > 500*time.Millisecond {
			t.Fatalf("a call to a silent server: got %v after %v, want it unreachable within 500ms", err, took)
		}
		if _, err := a.peers.Neighbors(within(t, time.Second), deaf.Ref); !errors.Is(err, rpc.ErrNotSent) {
			t.Errorf("the next call: got %v, want it not sent", err)
		}

		if _, err := deaf.peers.Do(within(t, time.Second), a.Ref, get); !errors.Is(err, node.ErrUnreachable) {
			t.Errorf("a call of the deaf server: got %v, want a refusal", err)
		}
		if got := deaf.table.Route(a.Addr).State; got != reach.Refused {
			t.Errorf("the deaf server's route is %v, want it refused", got)
		}
		unnamed := rpc.NewPeers(newLocal(2, deaf.Addr))
		defer unnamed.Close()
		if _, err := unnamed.Hello(within(t, time.Second), a.Addr); err != nil {
			t.Errorf("a server that does not name itself: %v", err)
		}
		if _, err := newClient(t, a.Addr, nil).Do(within(t, time.Second), get); err != nil {
			t.Errorf("a client: %v", err)
		}

		wire.cut.Store(false)
		eventually(t, "both directions", func() bool { return len(a.table.Links())+len(deaf.table.Links()) == 0 })
		deaf.greet(t, a)
	})
}

// A bridge serves only servers, and leads only to members of the ring.
func TestBridgeStaysInTheRing(t *testing.T) {
	bubble(t, func(t *testing.T) {
		_, b, c := routedRing(t, false)
		outsider := serve(t, &stub{}, rpc.ServerOptions{})
		for name, test := range map[string]struct {
			agent, to string
			want      codes.Code
		}{
			"a server, to a member":    {link.PeerAgent, b.Addr, codes.OK},
			"a server, to an outsider": {link.PeerAgent, outsider.addr, codes.Unavailable},
			"a server, to nowhere":     {link.PeerAgent, "", codes.Unavailable},
			"a client":                 {"client", b.Addr, codes.PermissionDenied},
		} {
			conn, err := link.NewConn(c.Addr, grpc.WithUserAgent(test.agent))
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			stream, err := chordv1.NewBridgeServiceClient(conn).Connect(within(t, time.Second))
			if err != nil {
				t.Fatal(err)
			}
			_ = stream.Send(&chordv1.BridgeData{To: test.to}) // Recv reports a refusal
			if _, err := stream.Recv(); status.Code(err) != test.want {
				t.Errorf("%s: got %v, want the code %v", name, err, test.want)
			}
		}
	})
}

// A call that a change of the route has ended may have reached the peer, even if it cannot be sent a second time.
func TestRepeatedCallStillCountsAsSent(t *testing.T) {
	bubble(t, func(t *testing.T) {
		a, b, c := routedRing(t, false)
		c.greet(t, b)
		wire := new(cutter)
		var bridged atomic.Int32
		t.Cleanup(link.ReplaceNetwork(func(ctx context.Context, network, to string) (net.Conn, error) {
			_, byBridge := metadata.FromIncomingContext(ctx)
			if byBridge && bridged.Add(1) > 1 { // only the probe crosses the bridge
				return nil, net.ErrClosed
			}
			conn, err := memory.Dial(ctx, network, to)
			if err != nil || to != b.Addr {
				return conn, err
			}
			return &cutConn{Conn: conn, cutter: wire, byBridge: byBridge}, nil
		}))
		a.greet(t, b, c)
		wire.cut.Store(true)

		_, err := a.peers.Neighbors(within(t, time.Second), b.Ref)
		if bridged.Load() < 2 || !errors.Is(err, node.ErrUnreachable) || errors.Is(err, rpc.ErrNotSent) {
			t.Errorf("got %v after %d connections through the bridge, want a second attempt and a call that may have been sent", err, bridged.Load())
		}
	})
}

// stuckConn is a connection whose writes block, once stuck is set, until it is closed.
type stuckConn struct {
	net.Conn
	stuck  *atomic.Bool
	closed chan struct{}
	once   sync.Once
}

func (c *stuckConn) Write(b []byte) (int, error) {
	if c.stuck.Load() {
		<-c.closed
	}
	return c.Conn.Write(b)
}

func (c *stuckConn) Close() error {
	err := c.Conn.Close()
	c.once.Do(func() { close(c.closed) })
	return err
}

// A bridge drops a connection that the caller has given up, even if its buffers are full. Otherwise it would deliver
// the buffered writes whenever the destination resumes.
func TestBridgeDropsAFullConnection(t *testing.T) {
	bubble(t, func(t *testing.T) {
		a, b, c := routedRing(t, false)
		c.greet(t, b)
		var stuck atomic.Bool
		var open atomic.Int32
		t.Cleanup(link.ReplaceNetwork(func(ctx context.Context, network, to string) (net.Conn, error) {
			_, byBridge := metadata.FromIncomingContext(ctx)
			if to == b.Addr && (!byBridge || stuck.Load()) {
				return nil, net.ErrClosed
			}
			conn, err := memory.Dial(ctx, network, to)
			if err != nil || !byBridge {
				return conn, err
			}
			far := &stuckConn{Conn: conn, stuck: &stuck, closed: make(chan struct{})}
			open.Add(1)
			go func() {
				<-far.closed
				open.Add(-1)
			}()
			return far, nil
		}))
		eventually(t, "a response through the bridge", func() bool {
			_, err := a.peers.Do(within(t, time.Second), b.Ref, node.Op{Kind: node.OpGet, Key: key(1)})
			return err == nil
		})

		stuck.Store(true)
		var writes sync.WaitGroup
		for range 16 {
			writes.Go(func() {
				_, _ = a.peers.Do(within(t, time.Second), b.Ref, node.Op{Kind: node.OpPut, Key: key(1), Value: make([]byte, 256<<10)})
			})
		}
		writes.Wait()
		eventually(t, "the bridge to close its connections", func() bool { return open.Load() == 0 })
	})
}

// Of many possible bridges, only the last one reaches the peer with new connections, or all do. The search succeeds in
// both cases, and in the second one, most bridges do not connect.
func TestSearchAmongManyBridges(t *testing.T) {
	for name, onlyLast := range map[string]bool{"all work": false, "the last works": true} {
		runBubble(t, name, func(t *testing.T) {
			servers := routedServers(t, 9, onlyLast)
			a, b, last := servers[0], servers[1], servers[8]
			for _, s := range servers[2:] {
				s.greet(t, b)
			}
			wire := new(cutter)
			var bridged atomic.Int32
			t.Cleanup(link.ReplaceNetwork(func(ctx context.Context, network, to string) (net.Conn, error) {
				conn, err := memory.Dial(ctx, network, to)
				if err != nil || to != b.Addr {
					return conn, err
				}
				if caller, ok := grpcpeer.FromContext(ctx); ok && (!onlyLast || caller.LocalAddr.String() == last.Addr) {
					bridged.Add(1)
					return conn, nil
				}
				return &cutConn{Conn: conn, cutter: wire}, nil
			}))
			a.greet(t, servers[1:]...)
			wire.cut.Store(true)

			a.greet(t, b)
			if n := bridged.Load(); n > 4 || a.lost.Load() > 0 {
				t.Errorf("%d bridged connections and %d losses, want at most three probes, the new route, and no loss", n, a.lost.Load())
			}
		})
	}
}
