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

// TokenKey is the metadata key of a call's access token. The value is bearerPrefix followed by the token.
const (
	TokenKey     = "authorization"
	bearerPrefix = "Bearer "
)

// TokenOf extracts the token from the metadata values under TokenKey. It returns "" if there is no token.
func TokenOf(shown []string) string {
	if len(shown) == 0 {
		return ""
	}
	return strings.TrimPrefix(shown[0], bearerPrefix)
}

// bearer is a token that is sent with every RPC. After the first RPC on a connection, header compression reduces it to
// one byte.
type bearer string

// GetRequestMetadata implements credentials.PerRPCCredentials.
func (b bearer) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return map[string]string{TokenKey: bearerPrefix + string(b)}, nil
}

// RequireTransportSecurity prevents gRPC from sending the token in plaintext.
func (bearer) RequireTransportSecurity() bool { return true }
