package rpc_test

import (
	"bytes"
	"context"
	"io"
	"net"
	"net/netip"
	"os"
	"sync"
	"syscall"
	"testing"
	"testing/cryptotest"
	"time"

	"github.com/chordkv/chord/internal/raced"
	"github.com/chordkv/chord/rpc/internal/client"
	"github.com/chordkv/chord/rpc/internal/link"
)

// seed determines the clients' jitter and choice of servers, request IDs and TLS keys.
const seed = 1

// memory is the network of the running bubble, or nil in a test that uses real TCP. Bubbles never run in parallel.
var memory *memNetwork

// bubble runs a test in virtual time on an in-memory network. The test fails if it leaves a goroutine behind.
func bubble(t *testing.T, test func(t *testing.T)) {
	t.Helper()
	cryptotest.SetGlobalRandom(t, seed)
	defer client.Seed(seed)()
	memory = &memNetwork{listeners: map[netip.AddrPort]*memListener{}, port: 30000}
	defer func() { memory = nil }()
	defer link.ReplaceNetwork(memory.dial)()
	raced.Bubble(t, func(t *testing.T) {
		// Virtual time stops when the test returns, so goroutines that only wait for a timer must finish first.
		t.Cleanup(func() { time.Sleep(time.Minute) })
		test(t)
	})
}

// runBubble runs a subtest in a bubble of its own.
func runBubble(t *testing.T, name string, test func(t *testing.T)) {
	t.Helper()
	t.Run(name, func(t *testing.T) { bubble(t, test) })
}

// listen listens on the test's network. Port 0 selects a free port.
func listen(t testing.TB, addr string) net.Listener {
	t.Helper()
	open := net.Listen
	if memory != nil {
		open = memory.listen
	}
	lis, err := open("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	return lis
}

// dialRaw connects on the test's network.
func dialRaw(ctx context.Context, addr string) (net.Conn, error) {
	if memory != nil {
		return memory.dial(ctx, "tcp", addr)
	}
	return new(net.Dialer).DialContext(ctx, "tcp", addr)
}

// memNetwork imitates loopback TCP. Unlike bufconn, it has addresses, refuses connections to unused ports, and
// allocates buffers on demand, so that a test can afford thousands of connections.
type memNetwork struct {
	mu        sync.Mutex
	listeners map[netip.AddrPort]*memListener
	port      uint16 // most recently assigned
}

func (n *memNetwork) freeAddr() netip.AddrPort {
	n.port++
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), n.port)
}

func (n *memNetwork) listen(_, addr string) (net.Listener, error) {
	at, err := netip.ParseAddrPort(addr)
	if err != nil {
		return nil, err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if at.Port() == 0 {
		at = n.freeAddr()
	}
	if n.listeners[at] != nil {
		return nil, syscall.EADDRINUSE
	}
	l := &memListener{network: n, addr: at, conns: make(chan net.Conn), closed: make(chan struct{})}
	n.listeners[at] = l
	return l, nil
}

// dial returns once the listener has accepted the connection, so a listener that never accepts acts like an address
// that drops every packet.
func (n *memNetwork) dial(ctx context.Context, _, addr string) (net.Conn, error) {
	to, err := netip.ParseAddrPort(addr)
	if err != nil {
		return nil, err
	}
	n.mu.Lock()
	l, from := n.listeners[to], n.freeAddr()
	n.mu.Unlock()
	if l != nil {
		up, down := newMemPipe(), newMemPipe()
		select {
		case l.conns <- &memConn{in: up, out: down, local: to, remote: from}:
			return &memConn{in: down, out: up, local: from, remote: to}, nil
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-l.closed:
		}
	}
	return nil, &net.OpError{Op: "dial", Net: "tcp", Addr: net.TCPAddrFromAddrPort(to), Err: syscall.ECONNREFUSED}
}

type memListener struct {
	network *memNetwork
	addr    netip.AddrPort
	conns   chan net.Conn
	closed  chan struct{}
}

func (l *memListener) Addr() net.Addr { return net.TCPAddrFromAddrPort(l.addr) }

func (l *memListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *memListener) Close() error {
	l.network.mu.Lock()
	defer l.network.mu.Unlock()
	if l.network.listeners[l.addr] == l {
		delete(l.network.listeners, l.addr)
		close(l.closed)
	}
	return nil
}

// socketBuffer is the number of unread bytes at which a writer blocks.
const socketBuffer = 256 << 10

// memPipe is one direction of a connection.
type memPipe struct {
	mu             sync.Mutex
	changed        sync.Cond
	buf            bytes.Buffer
	reader, writer pipeEnd
}

type pipeEnd struct {
	closed   bool
	deadline time.Time
}

func newMemPipe() *memPipe {
	p := new(memPipe)
	p.changed.L = &p.mu
	return p
}

// err returns why this end cannot be used, or nil.
func (e *pipeEnd) err() error {
	switch {
	case e.closed:
		return net.ErrClosed
	case !e.deadline.IsZero() && !time.Now().Before(e.deadline):
		return os.ErrDeadlineExceeded
	}
	return nil
}

// update runs change under the lock and wakes both ends.
func (p *memPipe) update(change func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	change()
	p.changed.Broadcast()
}

func (p *memPipe) setDeadline(end *pipeEnd, at time.Time) error {
	p.update(func() { end.deadline = at })
	if !at.IsZero() {
		time.AfterFunc(time.Until(at), func() { p.update(func() {}) })
	}
	return nil
}

type memConn struct {
	in, out       *memPipe
	local, remote netip.AddrPort
}

func (c *memConn) Read(b []byte) (int, error) {
	p := c.in
	p.mu.Lock()
	defer p.mu.Unlock()
	for ; p.reader.err() == nil; p.changed.Wait() {
		if p.buf.Len() > 0 {
			p.changed.Broadcast()
			return p.buf.Read(b)
		}
		if p.writer.closed {
			return 0, io.EOF
		}
	}
	return 0, p.reader.err()
}

func (c *memConn) Write(b []byte) (written int, err error) {
	p := c.out
	p.mu.Lock()
	defer p.mu.Unlock()
	for ; p.writer.err() == nil; p.changed.Wait() {
		if p.reader.closed {
			return written, syscall.EPIPE
		}
		if n := min(len(b)-written, socketBuffer-p.buf.Len()); n > 0 {
			p.buf.Write(b[written : written+n])
			written += n
			p.changed.Broadcast()
		}
		if written == len(b) {
			return written, nil
		}
	}
	return written, p.writer.err()
}

func (c *memConn) Close() error {
	c.in.update(func() { c.in.reader.closed = true })
	c.out.update(func() { c.out.writer.closed = true })
	return nil
}

func (c *memConn) LocalAddr() net.Addr  { return net.TCPAddrFromAddrPort(c.local) }
func (c *memConn) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(c.remote) }

func (c *memConn) SetReadDeadline(at time.Time) error  { return c.in.setDeadline(&c.in.reader, at) }
func (c *memConn) SetWriteDeadline(at time.Time) error { return c.out.setDeadline(&c.out.writer, at) }

func (c *memConn) SetDeadline(at time.Time) error {
	_ = c.SetReadDeadline(at) // never fails
	return c.SetWriteDeadline(at)
}
