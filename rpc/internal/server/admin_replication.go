package server

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/chordkv/chord/internal/contract/replication"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// ownersTimeout limits how long an unresponsive owner delays a status request.
const ownersTimeout = time.Second

// addReplication adds the state of the server's replica sets to a status.
func (a adminService) addReplication(ctx context.Context, status *chordv1.StatusResponse, s *replication.Status, askOwners bool) {
	for i, n := range s.Nodes {
		status.Nodes[i].Unowned, status.Nodes[i].Degraded = n.Unowned, n.Degraded
	}
	m := &chordv1.ReplicationStatus{
		SmallestSet: uint32(s.SmallestSet), OutgoingShare: s.Outgoing, IncomingShare: s.Incoming, OwnerlessShare: s.Ownerless,
	}
	for _, arc := range s.Owned {
		m.Owned = append(m.Owned, wire.ArcToProto(arc))
	}
	for _, l := range s.Behind {
		m.Behind = append(m.Behind, &chordv1.ReplicaLag{
			Addr: l.Addr, State: string(l.State), Share: l.Share,
			Copied: l.Copied, Left: l.Left, LeftMs: l.LeftMS, IdleMs: l.IdleMS, Error: wire.Clip(l.Error), BlockedBy: l.BlockedBy,
		})
	}
	if askOwners && len(s.Owners) > 0 {
		m.Behind = append(m.Behind, a.ownLags(ctx, s.Owners)...)
	}
	status.Replication = m
}

// ownLags returns what the given owners report about this server, which cannot know by itself that it has missed
// writes. It skips the owners that do not respond.
func (a adminService) ownLags(ctx context.Context, owners []string) []*chordv1.ReplicaLag {
	ctx, cancel := context.WithTimeout(ctx, ownersTimeout)
	defer cancel()
	c, err := a.newClient()
	if err != nil {
		return nil
	}
	defer c.Close()
	reports := make([][]*chordv1.ReplicaLag, len(owners))
	var calls sync.WaitGroup
	for i, addr := range owners {
		calls.Go(func() {
			response, _ := c.Observe(ctx, addr, &chordv1.ObserveRequest{After: ^uint64(0), SamplesAfterMs: time.Now().UnixMilli()})
			reports[i] = response.GetStatus().GetReplication().GetBehind()
		})
	}
	calls.Wait()
	return slices.DeleteFunc(slices.Concat(reports...), func(l *chordv1.ReplicaLag) bool { return l.GetAddr() != a.s.local.Addr })
}
