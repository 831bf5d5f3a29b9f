package link

import (
	"context"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/chordkv/chord/rpc/access"
)

// WithPass returns the NewConn options for connecting to an encrypted ring. A nil pass selects plaintext.
func WithPass(p *access.Pass) []grpc.DialOption {
	if p == nil {
		return []grpc.DialOption{grpc.WithTransportCredentials(insecure.NewCredentials())}
	}
	options := newPassCreds(p.TLS("h2")).options()
	if p.Token() != "" {
		options = append(options, grpc.WithPerRPCCredentials(bearer(p.Token())))
	}
	return options
}

// TokenKey is the metadata in which calls carry a token, after bearerPrefix.
const (
	TokenKey     = "authorization"
	bearerPrefix = "Bearer "
)

// TokenOf returns what a call with this metadata shows.
func TokenOf(shown []string) string {
	if len(shown) == 0 {
		return ""
	}
	return strings.TrimPrefix(shown[0], bearerPrefix)
}

// bearer is a token that is shown with each call. From the second on a connection, header compression makes a byte of
// it.
type bearer string

// GetRequestMetadata implements credentials.PerRPCCredentials.
func (b bearer) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return map[string]string{TokenKey: bearerPrefix + string(b)}, nil
}

// RequireTransportSecurity has gRPC refuse to show the token in plaintext.
func (bearer) RequireTransportSecurity() bool { return true }
