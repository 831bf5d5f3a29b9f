package link

import (
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"

	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc/access"
	"github.com/chordkv/chord/rpc/internal/wire"
)

const enterTimeout = 5 * time.Second

// Enter uses a join token to fetch the ring's secrets from the server at addr (HOST:PORT). The first secret is the
// active one. Enter also returns the name of the ring.
func Enter(ctx context.Context, addr string, token access.Token) (secrets []access.Secret, ring string, err error) {
	ctx, cancel := context.WithTimeout(ctx, enterTimeout)
	defer cancel()
	conn, err := NewConn(addr, WithPass(token.Pass())...)
	if err != nil {
		return nil, "", fmt.Errorf("%s: %w", addr, err)
	}
	defer conn.Close()
	var server peer.Peer
	enter := func(ctx context.Context, m *chordv1.EnterRequest, opts ...grpc.CallOption) (*chordv1.EnterResponse, error) {
		return chordv1.NewAccessServiceClient(conn).Enter(ctx, m, append(opts, grpc.Peer(&server))...)
	}
	m, err := Invoke(ctx, addr, enter, &chordv1.EnterRequest{})
	if err != nil {
		return nil, "", err
	}
	for _, b := range m.GetSecrets() {
		if len(b) != len(access.Secret{}) {
			return nil, "", fmt.Errorf("%s: the server sent an invalid secret of %d bytes", addr, len(b))
		}
		secrets = append(secrets, access.Secret(b))
	}
	if !slices.ContainsFunc(secrets, func(s access.Secret) bool { return s.Fingerprint() == token.Ring }) {
		return nil, "", fmt.Errorf("%s: the secrets that the server sent do not belong to the ring that issued the join token", addr)
	}
	if info, ok := server.AuthInfo.(credentials.TLSInfo); ok {
		ring = access.RingOf(info.State.PeerCertificates[0])
	}
	return secrets, ring, nil
}

// Greeting sends a Hello over conn, which leads to the server at addr, and returns the server's description.
func Greeting(ctx context.Context, addr string, conn grpc.ClientConnInterface) (*chordv1.HelloResponse, error) {
	return Invoke(ctx, addr, chordv1.NewRingServiceClient(conn).Hello, greeting())
}

// greeting returns the Hello request of a caller that does not identify itself as a server.
func greeting() *chordv1.HelloRequest {
	return &chordv1.HelloRequest{Protocol: wire.ProtocolVersion, Newest: wire.BallotProtocol}
}

// Greet sends a Hello to the server at addr with the given credentials and returns the error, if any. An error that
// wraps access.ErrStranger means that the server does not belong to the ring of the credentials.
func Greet(ctx context.Context, addr string, pass *access.Pass) error {
	conn, err := NewConn(addr, WithPass(pass)...)
	if err != nil {
		return err
	}
	defer conn.Close()
	_, err = Invoke(ctx, addr, chordv1.NewRingServiceClient(conn).Hello, &chordv1.HelloRequest{Protocol: wire.ProtocolVersion})
	return err
}

// SpeaksPlaintext reports whether the server at addr responds without TLS. It sends no credentials or data.
func SpeaksPlaintext(ctx context.Context, addr string) bool { return Greet(ctx, addr, nil) == nil }
