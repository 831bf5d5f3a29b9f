package frontend

import (
	"net"
	"sync"

	"github.com/chordkv/chord/rpc/door"
)

// port is a listener that a Gate can close and reopen. The socket itself is closed, because a load balancer's TCP check
// passes if connections are accepted and then dropped.
type port struct {
	server *door.Server
	addr   net.Addr
	listen func() (net.Listener, error)

	mu        sync.Mutex
	changed   sync.Cond
	socket    net.Listener // nil while the Gate is closed
	accepting bool
	closed    bool
}

// Listener returns the listener that server must serve instead of l. The Gate calls listen to replace l after it has
// closed l. Call Listener before Run.
func (g *Gate) Listener(server *door.Server, l net.Listener, listen func() (net.Listener, error)) net.Listener {
	p := &port{server: server, addr: l.Addr(), listen: listen, socket: l, accepting: true}
	p.changed.L = &p.mu
	g.mu.Lock()
	defer g.mu.Unlock()
	g.ports = append(g.ports, p)
	return p
}

// suspend closes the socket, which also discards the connections that have not been accepted yet.
func (p *port) suspend() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.socket != nil {
		_ = p.socket.Close() // the socket is gone in any case
	}
	p.socket, p.accepting = nil, false
}

// bind opens the socket again. Its connections wait until resume is called.
func (p *port) bind() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil
	}
	socket, err := p.listen()
	if err == nil {
		p.socket = socket
	}
	return err
}

func (p *port) resume() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.accepting = true
	p.changed.Broadcast()
}

// Accept implements net.Listener. It blocks while the Gate is closed.
func (p *port) Accept() (net.Conn, error) {
	for {
		socket := p.await()
		if socket == nil {
			return nil, net.ErrClosed
		}
		c, err := socket.Accept()
		if p.uses(socket) {
			return c, err
		}
		if err == nil {
			_ = c.Close() // nothing was read
		}
	}
}

// await returns the socket once the port accepts connections, or nil after Close.
func (p *port) await() net.Listener {
	p.mu.Lock()
	defer p.mu.Unlock()
	for !p.accepting && !p.closed {
		p.changed.Wait()
	}
	return p.socket
}

func (p *port) uses(socket net.Listener) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.socket == socket
}

// Close implements net.Listener.
func (p *port) Close() (err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.socket != nil {
		err = p.socket.Close()
	}
	p.socket, p.closed = nil, true
	p.changed.Broadcast()
	return err
}

// Addr implements net.Listener.
func (p *port) Addr() net.Addr { return p.addr }
