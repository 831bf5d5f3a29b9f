package doortest

import (
	"context"
	"crypto/rand"
	"net"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc/test/bufconn"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/access"
)

// Process is one server of a test ring. It implements door.Ring, the interface that the frontends use.
type Process struct {
	*rpc.Client // Scan, Watch, WatchPrefix
	*Server
	Here *rpc.Here // how the Client reaches the server

	local *rpc.Local
}

// New returns a single-server ring that uses no real network, so it can run in a synctest bubble. The server stops when
// the test ends.
func New(t testing.TB) *Process {
	t.Helper()
	return NewWithCapacity(t, nil)
}

// NewWithCapacity is New with a store that can become full.
func NewWithCapacity(t testing.TB, capacity *store.Capacity) *Process {
	t.Helper()
	return NewWithStore(t, store.NewMemoryIn(capacity))
}

// NewWithStore is New with the given empty store.
func NewWithStore(t testing.TB, records node.Store) *Process {
	t.Helper()
	const addr = "127.0.0.1:1" // never dialed
	l := bufconn.Listen(256 << 10)
	p := start(t, addr, l, l.DialContext, nil, records)
	if err := p.Core.Create(); err != nil {
		t.Fatal(err)
	}
	return p
}

// Start starts an encrypted ring of n servers that communicate over loopback. They stop when the test ends.
func Start(t testing.TB, n int) []*Process {
	t.Helper()
	listeners := make([]net.Listener, n)
	for i := range listeners {
		var err error
		if listeners[i], err = net.Listen("tcp", "127.0.0.1:0"); err != nil {
			t.Fatal(err)
		}
	}
	return StartOn(t, listeners, new(net.Dialer).DialContext)
}

// StartOn is Start on another network, with one server for each listener. dial connects each server to itself. The
// caller must make the servers' connections to each other use the same network.
func StartOn(t testing.TB, listeners []net.Listener, dial func(ctx context.Context, network, addr string) (net.Conn, error)) []*Process {
	t.Helper()
	processes := make([]*Process, len(listeners))
	keys := access.NewKeys([]access.Secret{access.NewSecret()})
	for i, l := range listeners {
		addr := l.Addr().String()
		processes[i] = start(t, addr, l, func(ctx context.Context) (net.Conn, error) { return dial(ctx, "tcp", addr) }, keys, store.NewMemory())
	}
	bootstrap(t, processes)
	return processes
}

// bootstrap makes one ring of new servers.
func bootstrap(t testing.TB, processes []*Process) {
	t.Helper()
	var members []ring.Ref
	for _, p := range processes {
		members = append(members, p.Core.Nodes()...)
	}
	all, err := node.NewMembership(members)
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range processes {
		p.local.SetCluster(processes[0].local.Identity.Process)
		if err := p.Core.Bootstrap(all); err != nil {
			t.Fatal(err)
		}
	}
}

// start returns a server that has not joined a ring yet. If keys is not nil, the server uses encryption.
func start(
	t testing.TB, addr string, l net.Listener, dial func(context.Context) (net.Conn, error), keys *access.Keys, records node.Store,
	peering ...rpc.PeersOption,
) *Process {
	t.Helper()
	identity := node.Identity{VNodes: 4, Incarnation: 1}
	rand.Read(identity.Process[:]) // never fails
	p := &Process{local: &rpc.Local{Identity: identity, Addr: addr, Config: node.DefaultConfig()}}
	here := &rpc.Here{Addr: addr, Dial: dial}
	var options rpc.ServerOptions
	if keys != nil {
		certificates := access.NewCertificates(keys, access.CertificateOptions{
			Process: identity.Process, Ring: func() string { return "" }, Now: time.Now,
		})
		here.Access, options.Access = certificates.Pass(), access.NewGuard(certificates)
		peering = append(peering, rpc.WithPeerAccess(certificates))
	}
	p.Server = NewServer(t, p.local, records, options, peering...)
	var err error
	cfg := rpc.DefaultClientConfig(addr)
	here.Do = p.Core.Do
	cfg.Here, p.Here = here, here
	if p.Client, err = rpc.NewClient(cfg); err != nil {
		t.Fatal(err)
	}
	var serving sync.WaitGroup
	serving.Go(func() {
		if err := p.RPC.Serve(l); err != nil {
			t.Errorf("%s: %v", addr, err)
		}
	})
	t.Cleanup(func() {
		p.Stop()
		serving.Wait()
	})
	return p
}

// Do runs an operation directly on this server.
func (p *Process) Do(ctx context.Context, op node.Op) (node.Result, error) { return p.Core.Do(ctx, op) }

// DoAll runs operations on the same key in order, and operations on different keys concurrently.
func (p *Process) DoAll(ctx context.Context, ops []node.Op) []node.Answer {
	return rpc.DoAll(ctx, p.Core.Do, ops)
}

// DoBatch runs a batch of operations directly on this server.
func (p *Process) DoBatch(ctx context.Context, ops []node.Op) []node.Answer {
	return p.Core.DoBatch(ctx, ops)
}

// Stop stops the server without notifying the others, as in a crash.
func (p *Process) Stop() {
	_ = p.Client.Close() // the connections are being torn down anyway
	p.Server.Stop()
}
