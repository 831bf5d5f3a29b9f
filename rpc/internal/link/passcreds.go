package link

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"

	"github.com/chordkv/chord/rpc/access"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// passCreds are the TLS credentials of a Pass. They make RPCs fail with an access.ErrStranger when the handshake failed
// for that reason, because gRPC preserves only the text of a TLS error.
type passCreds struct {
	credentials.TransportCredentials
	wrongRing *atomic.Pointer[wire.WrongRingError] // result of the latest handshake; nil if the server belonged to the ring
}

func newPassCreds(cfg *tls.Config) passCreds {
	return passCreds{credentials.NewTLS(cfg), new(atomic.Pointer[wire.WrongRingError])}
}

// ClientHandshake implements credentials.TransportCredentials.
func (c passCreds) ClientHandshake(ctx context.Context, authority string, raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn, info, err := c.TransportCredentials.ClientHandshake(ctx, authority, raw)
	var found *wire.WrongRingError
	var forged *tls.CertificateVerificationError
	switch {
	case errors.As(err, &forged) && errors.As(err, new(x509.UnknownAuthorityError)):
		found = &wire.WrongRingError{Err: &access.OtherRingError{Ring: access.RingOf(forged.UnverifiedCertificates[0])}}
	case errors.As(err, new(tls.RecordHeaderError)):
		found = &wire.WrongRingError{Err: access.ErrPlaintext}
	case errors.Is(err, access.ErrStranger):
		found = &wire.WrongRingError{Err: err}
	}
	c.wrongRing.Store(found)
	return conn, info, err
}

// Clone implements credentials.TransportCredentials.
func (c passCreds) Clone() credentials.TransportCredentials {
	return passCreds{c.TransportCredentials.Clone(), c.wrongRing}
}

func (c passCreds) options() []grpc.DialOption {
	return []grpc.DialOption{
		grpc.WithTransportCredentials(c),
		grpc.WithChainUnaryInterceptor(func(
			ctx context.Context, method string, req, reply any, conn *grpc.ClientConn, call grpc.UnaryInvoker, opts ...grpc.CallOption,
		) error {
			return c.explain(call(ctx, method, req, reply, conn, opts...))
		}),
		grpc.WithChainStreamInterceptor(func(
			ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption,
		) (grpc.ClientStream, error) {
			stream, err := open(ctx, desc, conn, method, opts...)
			return stream, c.explain(err)
		}),
	}
}

// explain replaces gRPC's Unavailable error with the cause of the failed handshake, if that is known.
func (c passCreds) explain(err error) error {
	if found := c.wrongRing.Load(); found != nil && status.Code(err) == codes.Unavailable {
		return found
	}
	return err
}
