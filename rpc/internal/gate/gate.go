package gate

import (
	"context"
	"net"

	"github.com/rs/zerolog"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/tap"

	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc/access"
	"github.com/chordkv/chord/rpc/internal/frames"
	"github.com/chordkv/chord/rpc/internal/link"
)

// Gate is where callers come in to a server. It knows who each of them is, and what it may do.
type Gate struct {
	credentials credentials.TransportCredentials
	port        *port        // nil if the ring is not encrypted
	limiter     *connLimiter // nil if it is
}

// New returns the gate of the process at addr, for so many clients. guard nil: the ring is not encrypted, and
// connections are made with creds, or in plaintext if that is nil, too.
func New(addr string, guard *access.Guard, creds credentials.TransportCredentials, clients int, log zerolog.Logger) *Gate {
	switch {
	case guard != nil:
		p := newPort(addr, guard, clients, log)
		return &Gate{credentials: p, port: p}
	case creds == nil:
		c := newConnLimiter(clients)
		return &Gate{credentials: c, limiter: c}
	}
	return &Gate{credentials: creds}
}

// TakeFrames has streams of frames go to take, which must not wait for them, with messages of up to longest bytes. It
// reports false if the gate was given credentials that know nothing of them.
func (g *Gate) TakeFrames(take func(*frames.Stream), longest int, count frames.Traffic) bool {
	f := &framed{take, longest, count}
	switch {
	case g.port != nil:
		g.port.framed = f
	case g.limiter != nil:
		g.limiter.framed = f
	}
	return g.port != nil || g.limiter != nil
}

// framed takes the connections that do not speak HTTP/2.
type framed struct {
	take    func(*frames.Stream)
	longest int
	count   frames.Traffic
}

// accept takes a connection, which goes over raw, away from gRPC. The system notices callers that vanish: silent ones
// by the keepalive of TCP, which Go's listeners turn on, and those that have answers to take by the limit here.
func (f *framed) accept(raw, conn net.Conn, who credentials.AuthInfo) (net.Conn, credentials.AuthInfo, error) {
	err := link.LimitUnacknowledged(raw, link.MaxBackpressure)
	var stream *frames.Stream
	if err == nil {
		stream, err = frames.Accept(conn, who, f.longest, f.count)
	}
	if err != nil {
		_ = conn.Close()
		return nil, nil, err
	}
	f.take(stream)
	return nil, nil, credentials.ErrConnDispatched
}

// Identify checks who has opened a stream of frames, as gRPC has it done with its calls. The context has what the
// caller may do.
func (g *Gate) Identify(ctx context.Context, method string) (context.Context, error) {
	if g.port == nil {
		return ctx, nil
	}
	carried, _ := metadata.FromIncomingContext(ctx)
	return g.port.tap(ctx, &tap.Info{FullMethodName: method, Header: carried})
}

// Options have a gRPC server take its callers from the gate.
func (g *Gate) Options() []grpc.ServerOption {
	options := []grpc.ServerOption{grpc.Creds(g.credentials)}
	if g.port != nil {
		options = append(options, grpc.InTapHandle(g.port.tap))
	}
	return options
}

// Caller returns what the caller may do.
func (g *Gate) Caller(ctx context.Context) *access.Grant {
	if g.port == nil {
		if isPeer(ctx) {
			return &somePeer
		}
		return &Anybody
	}
	if by := TokenOf(ctx); by != nil {
		return &by.Grant
	}
	return &access.Grant{} // nothing
}

// Done logs a call that was accepted, if it is one to be logged.
func (g *Gate) Done(ctx context.Context, method string, err error) {
	if g.port != nil {
		g.port.audit.done(ctx, method, err)
	}
}

// Close ends the handshakes that are under way, for which gRPC would wait, and refuses others.
func (g *Gate) Close() {
	if g.port != nil {
		g.port.close()
	}
}

// TokenOf returns what the caller has shown to an encrypted ring; nil if there is none.
func TokenOf(ctx context.Context) *access.Token {
	t, _ := ctx.Value(tokenKey{}).(*access.Token)
	return t
}

// Begin notes a call, until end. It refuses those about keys if there are too many clients.
func Begin(ctx context.Context, method string) (end func(), err error) {
	return ClientConnOf(ctx).begin(ctx, method)
}

// Introduces returns an access.ErrDenied if the ring is encrypted and the caller, who may do what by says, is not the
// process that it says that it is.
func Introduces(ctx context.Context, by *access.Grant, self *chordv1.Process) error {
	if g := sessionOf(ctx); g != nil {
		return g.introduces(by, self)
	}
	return nil
}
