package gate

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/rs/zerolog"
	"google.golang.org/grpc/credentials"

	"github.com/chordkv/chord/internal/contract/lateness"
	"github.com/chordkv/chord/rpc/access"
	"github.com/chordkv/chord/rpc/internal/frames"
	"github.com/chordkv/chord/rpc/internal/link"
	"github.com/chordkv/chord/rpc/internal/rawio"
)

// port accepts the connections of a server in an encrypted ring. A client that connects in plaintext gets an ordinary
// gRPC error that explains the problem, before it has sent any key or value.
type port struct {
	credentials.TransportCredentials // TLS
	addr                             string
	guard                            *access.Guard
	audit                            *auditor
	limiter                          *connLimiter // limits all connections except those from servers
	framed                           *framed      // nil if only HTTP/2 is accepted
	lateness                         lateness.Signal

	mu         sync.Mutex
	closed     bool
	handshakes map[string]map[net.Conn]struct{} // the handshakes in progress, by remote host
}

const (
	maxHandshakes = 128    // concurrent handshakes per remote host
	MaxClients    = 10_000 // default limit on the clients of a server
)

// framesBuffer saves TLS system calls on the connections that carry most of the traffic.
const framesBuffer = 32 << 10

// HandshakeTimeout limits the handshakes of an incoming connection.
const HandshakeTimeout = 10 * time.Second

// handshakeRecord is the first byte of every TLS connection.
const handshakeRecord = 0x16

// Reasons for closing a connection without a response.
var (
	errStopped           = errors.New("the server is shutting down")
	errTooManyHandshakes = fmt.Errorf("the client's address already has %d handshakes in progress, which is the limit", maxHandshakes)
)

func newPort(addr string, guard *access.Guard, maxClients int, log zerolog.Logger) *port {
	return &port{
		TransportCredentials: credentials.NewTLS(guard.Certificates().Server(frames.Protocol, "h2")),
		lateness:             lateness.Unmeasured{},
		addr:                 addr, guard: guard, limiter: newConnLimiter(maxClients), audit: &auditor{log: log}, handshakes: make(map[string]map[net.Conn]struct{}),
	}
}

// ServerHandshake implements credentials.TransportCredentials.
func (p *port) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	raw = rawio.Wrap(raw)
	if err := p.beginHandshake(raw); err != nil {
		return nil, nil, err
	}
	defer p.endHandshake(raw)
	grace := p.lateness.Grace(lateness.AnyPeer)
	if grace > 0 {
		_ = raw.SetDeadline(time.Now().Add(HandshakeTimeout + 2*grace)) // replaces gRPC's; the caller must answer twice
	}
	conn := &bufferedConn{raw, bufio.NewReaderSize(raw, link.ReadBuffer)}
	first, err := conn.in.Peek(1)
	if err != nil {
		return nil, nil, err
	}
	if first[0] != handshakeRecord {
		refusePlain(conn, p.addr+` requires TLS, but this client uses plaintext: run "chord login `+p.addr+`"`)
		_ = raw.Close()
		return nil, nil, credentials.ErrConnDispatched
	}
	secure, info, err := p.TransportCredentials.ServerHandshake(conn)
	if err != nil {
		return nil, nil, err
	}
	state := info.(credentials.TLSInfo).State
	s := &session{port: p, conn: raw}
	if process, ok := access.ProcessOf(&state); ok {
		s.hosted = &link.Hosted{Process: process}
	}
	if s.hosted == nil {
		s.client, err = p.limiter.enter(raw)
		if err != nil {
			_ = secure.Close()
			return nil, nil, err
		}
	}
	s.mu.Lock() // the timer's function reads s.idle, so it must wait for the assignment
	s.idle = time.AfterFunc(firstCallTimeout+2*grace, func() {
		_ = raw.Close()
		s.leave() // gRPC may have dropped the connection without calling sessionConn.Close
	})
	s.mu.Unlock()
	if p.framed != nil && state.NegotiatedProtocol == frames.Protocol {
		conn.in = bufio.NewReaderSize(conn.in, framesBuffer)
		return p.framed.accept(raw, sessionConn{secure, s}, s)
	}
	if s.client != nil {
		return countedConn{sessionConn{secure, s}, s.client}, s, nil
	}
	return sessionConn{secure, s}, s, nil
}

func (p *port) beginHandshake(conn net.Conn) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	host := hostOf(conn)
	switch {
	case p.closed:
		return errStopped
	case len(p.handshakes[host]) == maxHandshakes:
		return errTooManyHandshakes
	case p.handshakes[host] == nil:
		p.handshakes[host] = make(map[net.Conn]struct{})
	}
	p.handshakes[host][conn] = struct{}{}
	return nil
}

func (p *port) endHandshake(conn net.Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	host := hostOf(conn)
	delete(p.handshakes[host], conn)
	if len(p.handshakes[host]) == 0 {
		delete(p.handshakes, host)
	}
}

func hostOf(conn net.Conn) string {
	addr := conn.RemoteAddr().String()
	if host, _, err := net.SplitHostPort(addr); err == nil {
		return host
	}
	return addr
}

// close aborts the handshakes in progress, for which gRPC would otherwise wait, and refuses new ones.
func (p *port) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	for _, conns := range p.handshakes {
		for conn := range conns {
			_ = conn.Close()
		}
	}
}

// bufferedConn is a connection with a read buffer, which allows peeking at the first byte.
type bufferedConn struct {
	net.Conn
	in *bufio.Reader
}

func (c bufferedConn) Read(b []byte) (int, error) { return c.in.Read(b) }
