package peers

import (
	"context"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc/internal/self"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// Internal is for Chord's own packages. It is not part of the released API, and neither is its result.
func (p *Peers) Internal(contract.InModule) contract.RPCPeers { return fullPeers{p} }

// Callbacks returns nil unless its argument is p itself. The result's methods are not part of the API.
//
// Deprecated: package node does not call this method.
func (p *Peers) Callbacks(given node.Peers) any {
	if given != node.Peers(p) {
		return nil
	}
	return fullPeers{p}
}

// fullPeers implements contract.RPCPeers.
type fullPeers struct{ *Peers }

func (p fullPeers) Public() node.Peers { return p.Peers }
func (p fullPeers) Confirms() bool     { return true }
func (p fullPeers) HandsOver() bool    { return true }

// OnOtherRing implements contract.RPCPeers.
func (p fullPeers) OnOtherRing(f func(addr string)) { p.otherRing = f }

// Transferring implements contract.Peers.
func (p fullPeers) Transferring() bool {
	t := self.TransfersOf(p.local)
	return t.Replication.Recent() || t.Forwarding.Recent()
}

// Probe implements contract.Peers.
func (p fullPeers) Probe(ctx context.Context, to node.Member) (node.Granted, error) {
	return contract.ProbeByGrant(ctx, p, to)
}

// Handover implements contract.Peers. On the wire, the request is part of a probe.
func (p fullPeers) Handover(ctx context.Context, to node.Member, req contract.HandoverRequest) (contract.HandoverState, error) {
	ctx, cancel := withDeadline(ctx, p.local.Config.ReplicaTimeout)
	defer cancel()
	m, err := ask(ctx, p.Peers, refOf(to), chordv1.NewReplicaServiceClient, chordv1.ReplicaServiceClient.Grant, wire.HandoverToProto(to, req))
	return contract.HandoverState(m.GetHandover()), err
}

// TakesDeltas implements contract.Peers.
func (p fullPeers) TakesDeltas(addr string) bool {
	r := p.find(addr)
	return r != nil && r.conn.TakesDeltas()
}
