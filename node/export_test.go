package node

import (
	"context"

	"github.com/chordkv/chord/node/internal/owner"
	"github.com/chordkv/chord/node/internal/reconcile"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// PrefixWatches returns the number of prefix watches, and the number of changed keys that they have yet to report.
func (p *Process) PrefixWatches() (watches, untold int) {
	w := p.replica.Watches()
	w.Mu.Lock()
	defer w.Mu.Unlock()
	for _, one := range w.Prefixes {
		untold += len(one.Untold.Entries)
	}
	return len(w.Prefixes), untold
}

// NewSighting packs a server's address and network coordinate into a Sighting.
func NewSighting(addr string, at kv.Coordinate) kv.Sighting { return kv.NewSighting(addr, at) }

// CopyFrom runs the catch-up step of an election for a key range. It acts as if this server had no records of the
// range, and the replica m had reported the records of the given ballot.
func (p *Process) CopyFrom(ctx context.Context, m kv.Member, arc ring.Arc, filled kv.Ballot) error {
	c := &owner.Election{Node: p.owner.Nodes[0], Ballot: p.owner.NewBallot(p.owner.Nodes[0]), Spans: []*owner.Span{{Arc: arc}}, Voters: []*owner.Voter{
		{Member: p.replica.Self(), Seen: []kv.Holding{{Deed: kv.Promise{Arc: arc}}}}, {Member: m, Seen: []kv.Holding{{Deed: kv.Promise{Arc: arc, Filled: filled}}}},
	}}
	return c.CatchUp(ctx, c.Spans[0])
}

// Give records in the request table that a request was assigned a version.
func (p *Process) Give(r kv.RequestID, v kv.Version) { p.replica.Requests().Add(r, v) }

// Level synchronizes a key range with a peer in both directions. Both servers must be in sync under the given ballot.
func (p *Process) Level(ctx context.Context, arc ring.Arc, peer kv.Member, by kv.Ballot) (sent, received int, err error) {
	r := reconcile.Comparison{Replica: p.replica, Peer: peer, By: by, Direction: reconcile.Level, Hurry: true}
	err = r.Perform(ctx, arc)
	return r.Sent, r.Received, err
}

// Reconcile compares the whole ring with a peer.
func (p *Process) Reconcile(ctx context.Context, peer kv.Member, by kv.Ballot, d reconcile.Direction) error {
	r := reconcile.Comparison{Replica: p.replica, Peer: peer, By: by, Direction: d, Hurry: true}
	return r.Perform(ctx, ring.FullArc())
}

// GiveAll makes a peer's records equal to this server's. The peer must have promised the ballot.
func (p *Process) GiveAll(ctx context.Context, arc ring.Arc, peer kv.Member, by kv.Ballot) (received int, err error) {
	r := reconcile.Comparison{Replica: p.replica, Peer: peer, By: by, Direction: reconcile.GiveAll, Hurry: true}
	err = r.Perform(ctx, arc)
	return r.Received, err
}

// GiveAllPaced is like GiveAll, for a copy that no client is waiting for.
func (p *Process) GiveAllPaced(ctx context.Context, arc ring.Arc, peer kv.Member, by kv.Ballot) error {
	r := reconcile.Comparison{Replica: p.replica, Peer: peer, By: by, Direction: reconcile.GiveAll}
	return r.Perform(ctx, arc)
}

// InTurn runs f as a batch of a long copy.
func (p *Process) InTurn(ctx context.Context, f func() error) error { return p.replica.InTurn(ctx, f) }

// Owned returns the number of key ranges that the server owns.
func (p *Process) Owned() int { return len(p.owner.Ranges.All()) }
