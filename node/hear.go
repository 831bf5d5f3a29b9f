package node

import (
	"context"
	"time"

	"github.com/chordkv/chord/ring"
)

// The methods in this file receive gossip, which a server treats only as a hint. See overlay/hearsay.go.

// HearDead handles a gossip report that the server with the given virtual nodes has failed. It removes that server from
// the routing table that HearAlive fills.
//
// If one of the nodes is a neighbor or finger of a local virtual node, HearDead first verifies the report with a probe,
// and ignores the report if the server responds. If the probe fails, HearDead also marks the server as suspected and
// removes its nodes from the finger tables. Each local node whose first successor was on that server then stabilizes at
// once, which spreads the change to other successor lists.
//
// HearDead blocks for one RPC, or for two if a first successor must be replaced.
func (p *Process) HearDead(ctx context.Context, nodes []ring.Ref) {
	p.ring.HearDead(ctx, nodes)
}

// HearStopped is like HearDead for a server that has announced its shutdown. That server may return with its data.
func (p *Process) HearStopped(ctx context.Context, nodes []ring.Ref) {
	p.ring.HearStopped(ctx, nodes)
}

// HearLeft is like HearDead for a server that has left the ring.
func (p *Process) HearLeft(ctx context.Context, nodes []ring.Ref) {
	p.ring.HearLeft(ctx, nodes)
}

// HearLost reports a broken connection to the server at addr, which may mean that it has crashed. Local virtual nodes
// whose first successor is on that server stabilize at once, and so find out whether the server is still alive.
// HearLost does not block.
func (p *Process) HearLost(addr string) {
	p.ring.HearLost(addr)
}

// HearRoundTrip records a round-trip time to addr that was measured outside Peers, for example by a gossip probe. The
// server uses it as it uses the round-trip time of an RPC. The argument at is the peer's network coordinate, or zero if
// the peer sent none.
func (p *Process) HearRoundTrip(addr string, rtt time.Duration, at Coordinate) {
	p.ring.HearRoundTrip(addr, rtt, at)
}

// HearSightings records the network coordinates of other servers, as received from a peer.
func (p *Process) HearSightings(sightings []Sighting) {
	p.ring.HearSightings(sightings)
}

// Sightings returns network coordinates of other servers to send to a peer. If the peer is a newcomer, which means that
// it is joining, the result has all known coordinates. Otherwise it has a different subset on each call.
func (p *Process) Sightings(newcomer bool) (sightings []Sighting) {
	return p.ring.Sightings(newcomer)
}

// Coordinate returns the server's network coordinate. Until the server has measured round trips, the position is
// arbitrary and its error is 1.
func (p *Process) Coordinate() Coordinate {
	return p.ring.Coordinate()
}

// Meet introduces the server to a peer of the same cluster at addr, and remembers that address. If the peer is in a
// separate ring, the two rings merge: each local virtual node looks itself up through the peer, and adopts the result
// if it is a closer successor.
func (p *Process) Meet(ctx context.Context, addr string) {
	p.ring.Meet(ctx, addr)
}

// HearAlive handles a gossip report that the server with the given virtual nodes is alive. It adds the nodes to the
// routing table. If key ranges were unavailable because that server was down, requests for them are attempted again
// instead of failing immediately.
func (p *Process) HearAlive(ctx context.Context, nodes []ring.Ref) {
	if len(nodes) > 0 && p.server != nil {
		p.server.KnownClosed.Reopen(nodes[0].Addr)
	}
	p.ring.HearAlive(ctx, nodes)
}
