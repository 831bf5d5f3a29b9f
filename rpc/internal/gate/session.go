package gate

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/tap"

	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc/access"
	"github.com/chordkv/chord/rpc/internal/link"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// session is an authenticated connection in an encrypted ring, and the AuthInfo of its RPCs.
type session struct {
	port   *port
	conn   net.Conn
	hosted *link.Hosted // set if the certificate identifies a server
	client *clientConn  // set otherwise
	idle   *time.Timer  // closes the connection unless an RPC is accepted within firstCallTimeout

	mu      sync.Mutex
	visits  []*access.Visit // one for each token that the connection has presented
	left    bool
	refused int // number of refused RPCs
}

const (
	// firstCallTimeout is how long a new connection may stay open without an accepted RPC.
	firstCallTimeout = 10 * time.Second
	// maxTokensPerConn limits the distinct tokens on a connection. A client has one, but a proxy may forward several.
	maxTokensPerConn = 16
	// maxRefused limits the refused RPCs on a connection, because gRPC may keep state for each until the connection
	// closes.
	maxRefused = 10_000
)

// AuthType implements credentials.AuthInfo.
func (*session) AuthType() string { return "tls" }

// sessionOf returns the session of an RPC, or nil in a plaintext ring.
func sessionOf(ctx context.Context) *session {
	if p, ok := peer.FromContext(ctx); ok {
		s, _ := p.AuthInfo.(*session)
		return s
	}
	return nil
}

// sessionConn ends its session when it is closed.
type sessionConn struct {
	net.Conn // TLS
	session  *session
}

// Close implements net.Conn.
func (c sessionConn) Close() error {
	c.session.leave()
	return c.Conn.Close()
}

func (s *session) leave() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.idle.Stop()
	if s.left {
		return
	}
	for _, v := range s.visits {
		s.port.guard.Leave(v)
		s.port.limiter.releaseHolder(&v.Token.Grant)
	}
	s.visits, s.left = nil, true
	if s.client != nil {
		s.port.limiter.leave(s.client)
	}
}

// tokenKey is the context key for the token of an accepted RPC.
type tokenKey struct{}

// byCertificate takes the place of a token for servers, which authenticate by certificate.
var byCertificate = access.Token{Grant: access.Grant{Role: access.Process}}

// tap accepts or refuses an RPC as soon as its headers have arrived. An interceptor would run only after the whole
// message had been read. tap must not block.
func (p *port) tap(ctx context.Context, call *tap.Info) (context.Context, error) {
	s := sessionOf(ctx)
	by, who, err := s.identify(call.Header[link.TokenKey])
	if err == nil {
		err = allowed(call.FullMethodName, who, &by.Grant)
	}
	if err != nil {
		p.audit.refused(ctx, by, call.FullMethodName, err)
		s.refused++
		if s.refused > maxRefused {
			_ = s.conn.Close()
		}
		return ctx, wire.ErrorToStatus(err)
	}
	s.idle.Stop()
	return context.WithValue(ctx, tokenKey{}, by), nil
}

// identify returns the token and role of a caller, given the RPC's authorization metadata. The token is never nil, so
// that the audit log can name the holder of a rejected token.
func (s *session) identify(shown []string) (*access.Token, roles, error) {
	if s.hosted != nil {
		return &byCertificate, processes, nil
	}
	if len(shown) == 0 {
		return &access.Token{}, nobody, &access.Refusal{
			Text: s.port.addr + ` requires a token. Create one with "chordd token" on a server, then run "chord login ` + s.port.addr + `".`,
			Err:  access.ErrLogin,
		}
	}
	t, err := s.verify(link.TokenOf(shown))
	var revoked *access.RevokedError
	if errors.As(err, &revoked) {
		err = &access.Refusal{Text: s.port.addr + " refuses " + err.Error(), Err: access.ErrLogin}
	}
	return t, roleOf(&t.Grant), err
}

// introduces returns an access.ErrDenied unless the caller is the server that it claims to be.
func (s *session) introduces(by *access.Grant, self *chordv1.Process) error {
	if s.hosted == nil {
		return &access.Refusal{Text: by.Who() + " is not a server of the ring", Err: access.ErrDenied}
	}
	said, _, err := wire.IdentityFromProto("self", self)
	if err != nil {
		return wire.Invalid(err)
	}
	return s.hosted.Is(said)
}

// verify parses and checks a token. It returns the token's contents even if the token is rejected. The signature is
// verified only once per connection. The token is then registered with the guard, which closes the connection if the
// token is revoked.
func (s *session) verify(token string) (*access.Token, error) {
	guard := s.port.guard
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, v := range s.visits {
		if v.Token.Text() == token {
			return &v.Token, guard.Check(&v.Token)
		}
	}
	t, err := guard.Verify(token)
	if err != nil {
		return &t, err
	}
	if s.left || len(s.visits) == maxTokensPerConn {
		return &t, &access.Refusal{Text: fmt.Sprintf("this connection has already presented %d tokens, which is the limit", maxTokensPerConn), Err: access.ErrCrowded}
	}
	v, err := guard.Enter(t, s.conn.RemoteAddr().String(), func() { _ = s.conn.Close() })
	if err != nil {
		return &t, err
	}
	if err := s.port.limiter.admitHolder(&t.Grant); err != nil {
		guard.Leave(v)
		return &t, err
	}
	s.visits = append(s.visits, v)
	return &t, nil
}

// Authenticated reports whether an RPC has a session. Otherwise SpeaksFor and SpeaksBy always succeed.
func Authenticated(ctx context.Context) bool { return sessionOf(ctx) != nil }

// ServerID returns the ID in the caller's certificate, or false if the caller has shown none.
func ServerID(ctx context.Context) (access.ProcessID, bool) {
	if s := sessionOf(ctx); s != nil && s.hosted != nil {
		return s.hosted.Process, true
	}
	return access.ProcessID{}, false
}

// SpeaksFor returns an error that wraps access.ErrDenied unless the caller hosts the virtual node. In a plaintext ring
// it always succeeds.
func SpeaksFor(ctx context.Context, id ring.ID) error {
	s := sessionOf(ctx)
	if s == nil || (s.hosted != nil && s.hosted.Has(id)) {
		return nil
	}
	return &access.Refusal{Text: fmt.Sprintf("virtual node %v does not belong to the caller", id), Err: access.ErrDenied}
}

// SpeaksBy is like SpeaksFor, and checks the virtual node that a ballot belongs to. The zero ballot is always allowed.
func SpeaksBy(ctx context.Context, t node.Ballot) error {
	if t.IsZero() {
		return nil
	}
	return SpeaksFor(ctx, t.Owner)
}
