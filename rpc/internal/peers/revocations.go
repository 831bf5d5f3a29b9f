package peers

import (
	"context"

	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
)

// Revocations implements self.Links.
func (rs *routes) Revocations(ctx context.Context, addr string) (*chordv1.RevocationsResponse, error) {
	return ask(ctx, rs.peers, ring.Ref{Addr: addr}, chordv1.NewRevocationServiceClient, chordv1.RevocationServiceClient.Revocations, new(chordv1.RevocationsRequest))
}
