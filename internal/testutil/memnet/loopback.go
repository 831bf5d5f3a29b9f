package memnet

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"

	"github.com/chordkv/chord/internal/base/network"
	"github.com/chordkv/chord/internal/base/platform"
)

// Automatic ports are below those of package freeport and of the kernel, so that they never match an address that a
// test has chosen, or that an earlier test has used on the real network.
const (
	firstPort = 10000
	portCount = 10000
)

var localhost = netip.AddrFrom4([4]byte{127, 0, 0, 1})

// loopback imitates the loopback interface. Unlike bufconn, it has addresses, refuses connections to unused ports, and
// allocates buffers on demand, so that a test can afford thousands of connections.
type loopback struct {
	links linkTable

	mu        sync.Mutex
	listeners map[netip.AddrPort]*listener
	udp       map[netip.AddrPort]*udpConn
	assigned  int // number of automatic ports so far
}

// current is the network of the latest Bubble.
var current atomic.Pointer[loopback]

func newStack() network.Stack {
	n := &loopback{listeners: map[netip.AddrPort]*listener{}, udp: map[netip.AddrPort]*udpConn{}}
	n.links.byEnds = map[ends]*linkState{}
	current.Store(n)
	return network.Stack{Listen: n.listen, ListenUDP: n.listenUDP, Dial: n.dial, Lookup: lookup}
}

// lookup resolves IP addresses and localhost.
func lookup(_ context.Context, host string) ([]net.IPAddr, error) {
	if host == "localhost" {
		host = localhost.String()
	}
	if ip := net.ParseIP(host); ip != nil {
		return []net.IPAddr{{IP: ip}}, nil
	}
	return nil, &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
}

// parse parses HOST:PORT. A wildcard host means 127.0.0.1.
func parse(addr string) (netip.AddrPort, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return netip.AddrPort{}, err
	}
	if host == "" || host == "localhost" || net.ParseIP(host).IsUnspecified() {
		host = localhost.String()
	}
	return netip.ParseAddrPort(net.JoinHostPort(host, port))
}

// freeAddr returns an address that is not bound. Its port is even, because a server uses the next one for gossip. The
// caller must hold n.mu.
func (n *loopback) freeAddr(ip netip.Addr) netip.AddrPort {
	for range portCount / 2 {
		n.assigned++
		at := netip.AddrPortFrom(ip, uint16(firstPort+2*n.assigned%portCount))
		if n.listeners[at] == nil && n.udp[at] == nil {
			return at
		}
	}
	panic("memnet: all ports are in use")
}

func (n *loopback) listen(_, addr string) (net.Listener, error) {
	at, err := parse(addr)
	if err != nil {
		return nil, err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if at.Port() == 0 {
		at = n.freeAddr(at.Addr())
	}
	if n.listeners[at] != nil {
		return nil, &net.OpError{Op: "listen", Net: "tcp", Addr: net.TCPAddrFromAddrPort(at), Err: platform.EADDRINUSE}
	}
	l := &listener{network: n, addr: at, conns: make(chan net.Conn), closed: make(chan struct{})}
	n.listeners[at] = l
	return l, nil
}

type sourceKey struct{}

// WithSource sets the address from which a listener sees a connection come. The default is 127.0.0.1.
func WithSource(ctx context.Context, ip netip.Addr) context.Context {
	return context.WithValue(ctx, sourceKey{}, ip)
}

// dial returns once the listener has accepted the connection, so a listener that never accepts acts like an address
// that drops every packet.
func (n *loopback) dial(ctx context.Context, _, addr string) (net.Conn, error) {
	to, err := parse(addr)
	if err != nil {
		return nil, err
	}
	source := localhost
	if caller, err := parse(network.Caller(ctx)); err == nil {
		source = caller.Addr()
	}
	out, back := n.links.route(source, to.Addr()), n.links.route(to.Addr(), source)
	for _, r := range []route{out, back} {
		if err := r.cross(ctx); err != nil {
			return nil, err
		}
	}
	n.mu.Lock()
	seen, _ := ctx.Value(sourceKey{}).(netip.Addr)
	l, from := n.listeners[to], n.freeAddr(cmp.Or(seen, localhost))
	n.mu.Unlock()
	if l != nil {
		up, down := newPipe(out), newPipe(back)
		select {
		case l.conns <- &conn{in: up, out: down, local: to, remote: from}:
			return &conn{in: down, out: up, local: from, remote: to}, nil
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-l.closed:
		}
	}
	return nil, &net.OpError{Op: "dial", Net: "tcp", Addr: net.TCPAddrFromAddrPort(to), Err: platform.ECONNREFUSED}
}

type listener struct {
	network *loopback
	addr    netip.AddrPort
	conns   chan net.Conn
	closed  chan struct{}
}

func (l *listener) Addr() net.Addr { return net.TCPAddrFromAddrPort(l.addr) }

func (l *listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *listener) Close() error {
	l.network.mu.Lock()
	defer l.network.mu.Unlock()
	if l.network.listeners[l.addr] != l {
		return net.ErrClosed
	}
	delete(l.network.listeners, l.addr)
	close(l.closed)
	return nil
}
