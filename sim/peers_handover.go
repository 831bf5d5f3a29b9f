package sim

import (
	"context"

	"github.com/chordkv/chord/internal/handover"
	"github.com/chordkv/chord/node"
)

var _ handover.Caller = hostPeers{}

// Handover implements handover.Caller. As on a real network, the request is part of a Grant without key ranges.
func (p hostPeers) Handover(ctx context.Context, to node.Member, req handover.Request) (handover.State, error) {
	a, err := p.data(ctx, MethodGrant, refOf(to), dataRequest{member: to, handover: &req})
	return a.handover, err
}
