package peers

import (
	"context"
	"time"

	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
)

// LongestRoundTrip implements self.Links.
func (rs *routes) LongestRoundTrip() time.Duration { return rs.table.LongestRoundTrip() }

// Revocations implements self.Links.
func (rs *routes) Revocations(ctx context.Context, addr string) (*chordv1.RevocationsResponse, error) {
	return ask(ctx, rs.peers, ring.Ref{Addr: addr}, chordv1.NewRevocationServiceClient, chordv1.RevocationServiceClient.Revocations, new(chordv1.RevocationsRequest))
}
