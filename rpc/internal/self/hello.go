package self

import (
	"time"

	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// HelloRequest is what a process says when it calls another.
func HelloRequest(l *Local) *chordv1.HelloRequest {
	var h node.Hello
	l.assembly.Load().Tell(&h)
	id, _ := l.Cluster()
	return &chordv1.HelloRequest{
		Protocol: wire.ProtocolVersion, Cluster: wire.ClusterToProto(id), Self: wire.IdentityToProto(l.Identity, l.Addr), Newest: wire.BallotProtocol,
		Gathered: wire.CandidatesToProto(h.Gathered), Expect: uint32(h.Expect), Was: wire.ClusterToProto(h.Was), Wanted: h.Wanted,
	}
}

// HelloResponse is what a process says when it is called, but for the protocol. Only newcomers want to know who has
// founded the ring of a member.
func HelloResponse(l *Local, member, newcomer bool) *chordv1.HelloResponse {
	var h node.Hello
	l.assembly.Load().Tell(&h)
	if member {
		h.Expect = 0
		if !newcomer {
			h.Gathered = nil
		}
	}
	id, _ := l.Cluster()
	write, read := l.Config.Quorums()
	return &chordv1.HelloResponse{
		Cluster: wire.ClusterToProto(id), Self: wire.IdentityToProto(l.Identity, l.Addr), Member: member,
		Gathered: wire.CandidatesToProto(h.Gathered), Expect: uint32(h.Expect), Was: wire.ClusterToProto(h.Was), Wanted: h.Wanted,
		Version: l.Version, AdminAddr: l.AdminAddr, GossipAddr: l.GossipAddr,
		Replicas: uint32(l.Config.Replicas), WriteQuorum: uint32(write), ReadQuorum: uint32(read),
		MaxKeyBytes: uint32(l.Config.MaxKeyBytes), MaxValueBytes: uint32(l.Config.MaxValueBytes),
		Nodes: wire.RefsToProto(l.nodes()), ClockMs: uint64(l.now().UnixMilli()), Forms: true,
		Followed: wire.FollowedToProto(h.Followed), Confirmed: h.Confirmed, SubstituteTags: true,
		Programs: true, RingUpgraded: l.Upgraded != nil && l.Upgraded(), Evict: l.Evict, ZoneName: l.ZoneName,
	}
}

func (l *Local) now() time.Time {
	if l.Now != nil {
		return l.Now()
	}
	return time.Now()
}

// Waits reports whether a process waits for others to start a ring, and belongs to none.
func Waits(l *Local) bool {
	_, member := l.Cluster()
	return !member && l.assembly.Load() != nil
}

// Meet has a process take in what a caller of Hello says about itself.
func Meet(l *Local, request *chordv1.HelloRequest) error {
	if request.GetProtocol() != wire.ProtocolVersion {
		return wire.OtherProtocol(request.GetProtocol())
	}
	theirs, err := wire.ClusterFromProto("cluster", request.GetCluster())
	if err != nil {
		return wire.Invalid(err)
	}
	if !theirs.IsZero() {
		if err := sameCluster(l, theirs); err != nil {
			return err
		}
	}
	if err := wire.CheckCaller(request); err != nil {
		return err
	}
	var said node.Hello
	if err := wire.GatheredFromProto(&said, request); err != nil {
		return wire.Invalid(err)
	}
	l.assembly.Load().Hear(&said)
	return nil
}
