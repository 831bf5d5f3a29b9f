package node

import (
	"cmp"
	"context"
	"time"

	"github.com/chordkv/chord/node/internal/owner"
	"github.com/chordkv/chord/ring"
)

// The methods in this file receive gossip, which a server treats only as a hint. Package overlay implements them.

// HearDead handles a gossip report that a peer has failed. The argument nodes lists the peer's virtual nodes. HearDead
// removes the peer from the server's routing table; see HearAlive.
//
// If a local virtual node depends on the peer, HearDead first probes the peer. That is so if the peer hosts its
// predecessor, its immediate successor or a replica. Without a complete routing table, any successor or finger counts
// too. If the peer responds, HearDead ignores the report. If the probe fails, HearDead marks the peer as suspected.
// A report that is not ignored also removes the peer's nodes from the finger tables.
//
// The failed peer may have hosted the immediate successor of a local virtual node. In that case, the local node runs a
// stabilization round at once to find a new successor. The change then spreads to the successor lists of other nodes.
//
// HearDead blocks for one RPC, or for two RPCs if it has to replace a successor.
func (p *Process) HearDead(ctx context.Context, nodes []ring.Ref) {
	p.ring.HearDead(ctx, nodes)
}

// HearStopped handles a gossip report that a peer has announced its shutdown. The peer may return with its data, so
// with Config.PeerToPeer, keys that have no other replica wait longer for it. In other respects, HearStopped works like
// HearDead.
func (p *Process) HearStopped(ctx context.Context, nodes []ring.Ref) {
	p.hearExit(nodes, owner.KeptData)
	p.ring.HearStopped(ctx, nodes)
}

// HearLeft handles a gossip report that a peer has left the ring. It works like HearDead.
func (p *Process) HearLeft(ctx context.Context, nodes []ring.Ref) {
	p.hearExit(nodes, owner.HandedOff)
	p.ring.HearLeft(ctx, nodes)
}

func (p *Process) hearExit(nodes []ring.Ref, how owner.Exit) {
	if p.owner != nil && len(nodes) > 0 {
		p.owner.HearExit(nodes[0].Addr, how)
	}
}

// HearLost handles a broken connection to the peer at addr, which may mean that the peer has crashed. If a local
// virtual node has its immediate successor on that peer, the local node runs a stabilization round at once.
// Stabilization contacts the successor, and so reveals whether the peer is still alive. The peer's replicas are compared
// again as soon as it responds. HearLost does not block.
func (p *Process) HearLost(addr string) {
	p.ring.HearLost(addr)
	if p.owner != nil {
		p.owner.HearLost(addr)
	}
}

// HearBack handles the news that the peer at addr can be called again, or by another route, after calls to it have
// failed. The two servers may be in different rings by now, so each local virtual node checks its position through the
// peer, as in Meet. Key ranges that lacked the peer for a quorum hold an election at once. HearBack does not block.
func (p *Process) HearBack(addr string) {
	p.env.Suspects.Drop(addr)
	if !p.env.Ready() {
		return
	}
	if s := cmp.Or(p.server, p.gateway.Load()); s != nil {
		s.HearBack(addr)
	}
	if p.owner != nil {
		p.owner.HearBack(addr)
	}
	p.ring.HearBack(addr)
}

// HearRoundTrip records a round-trip time to the peer at addr. Use it for measurements that the server does not make
// itself, such as those from gossip probes. The server treats the measurement like the round-trip time of one of its
// own RPCs. The argument coord is the peer's network coordinate, or zero if the peer sent none.
func (p *Process) HearRoundTrip(addr string, rtt time.Duration, coord Coordinate) {
	p.ring.HearRoundTrip(addr, rtt, coord)
}

// HearSightings records the network coordinates of other servers, as received from a peer. The server uses the
// coordinates to estimate its latency to those servers.
func (p *Process) HearSightings(sightings []Sighting) {
	p.ring.HearSightings(sightings)
}

// Sightings returns the network coordinates of other servers, so that the caller can gossip them to a peer. If the
// argument is true, the result contains all known coordinates, which is what a joining peer needs. If the argument is
// false, the result is a subset that differs from call to call.
func (p *Process) Sightings(newcomer bool) (sightings []Sighting) {
	return p.ring.Sightings(newcomer)
}

// Coordinate returns the server's network coordinate, which peers use to estimate their latency to this server. Until
// the server has measured some round-trip times, the coordinate is arbitrary and its error estimate is 1.
func (p *Process) Coordinate() Coordinate {
	return p.ring.Coordinate()
}

// Meet contacts the peer at addr to heal a possible split of the ring, and remembers the peer's address. The peer must
// belong to the same cluster.
//
// Each local virtual node looks up its own successor, starting the lookup at the peer. If the lookup finds a node that
// is closer than the current successor, that node becomes the new successor. If the peer was in a separate ring, these
// successor changes merge the two rings.
func (p *Process) Meet(ctx context.Context, addr string) {
	p.ring.Meet(ctx, addr)
}

// HearAlive handles a gossip report that a peer is alive. The argument nodes lists the peer's virtual nodes, which
// HearAlive adds to the routing table.
//
// A key range may have lost its quorum because this peer was down. The server normally rejects requests for such a
// range immediately. After HearAlive, the server stops rejecting them immediately and tries to reach the range again.
func (p *Process) HearAlive(ctx context.Context, nodes []ring.Ref) {
	if len(nodes) > 0 && p.server != nil {
		p.server.KnownClosed.Reopen(nodes[0].Addr)
		p.owner.HearAlive(nodes[0].Addr)
	}
	p.ring.HearAlive(ctx, nodes)
}
