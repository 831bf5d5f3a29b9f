package peers

import (
	"context"

	"github.com/chordkv/chord/internal/handover"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc/internal/wire"
)

var _ handover.Caller = callbacks{}

// Handover implements handover.Caller. It blocks, and belongs to this type only to stay out of the API of Peers.
func (c callbacks) Handover(ctx context.Context, to node.Member, req handover.Request) (handover.State, error) {
	ctx, cancel := withDeadline(ctx, c.p.local.Config.ReplicaTimeout)
	defer cancel()
	m, err := ask(ctx, c.p, refOf(to), chordv1.NewReplicaServiceClient, chordv1.ReplicaServiceClient.Grant, wire.HandoverToProto(to, req))
	return handover.State(m.GetHandover()), err
}
