package node

import (
	"context"

	"github.com/chordkv/chord/node/internal/owner"
	"github.com/chordkv/chord/node/internal/reconcile"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// PrefixWatches returns how many watch prefixes, and of how many keys they have to tell still.
func (p *Process) PrefixWatches() (watches, untold int) {
	w := p.replica.Watches()
	w.Mu.Lock()
	defer w.Mu.Unlock()
	for _, one := range w.Prefixes {
		untold += len(one.Untold.Entries)
	}
	return len(w.Prefixes), untold
}

// NewSighting returns where a process is said to be.
func NewSighting(addr string, at kv.Coordinate) kv.Sighting { return kv.NewSighting(addr, at) }

// CopyFrom is what a proposer of an arc does that has nothing there, when it has heard that a member has the records of
// an owner.
func (p *Process) CopyFrom(ctx context.Context, m kv.Member, arc ring.Arc, filled kv.Ballot) error {
	c := &owner.Election{Node: p.owner.Nodes[0], Ballot: p.owner.NewBallot(p.owner.Nodes[0]), Spans: []*owner.Span{{Arc: arc}}, Voters: []*owner.Voter{
		{Member: p.replica.Self(), Seen: []kv.Holding{{Deed: kv.Promise{Arc: arc}}}}, {Member: m, Seen: []kv.Holding{{Deed: kv.Promise{Arc: arc, Filled: filled}}}},
	}}
	return c.CatchUp(ctx, c.Spans[0])
}

// Give notes that a request was given a version.
func (p *Process) Give(r kv.RequestID, v kv.Version) { p.replica.Requests().Add(r, v) }

// RefillAnew fetches what the store has lost of a promise, of which something newer was promised since.
func (p *Process) RefillAnew(ctx context.Context, d kv.Promise) error {
	return p.owner.RefillAnew(ctx, d)
}

// Level makes this process and a peer equal in an arc, both of which have the records of one owner.
func (p *Process) Level(ctx context.Context, arc ring.Arc, peer kv.Member, by kv.Ballot) (sent, received int, err error) {
	r := reconcile.Comparison{Replica: p.replica, Peer: peer, By: by, Direction: reconcile.Level, Hurry: true}
	err = r.Perform(ctx, arc)
	return r.Sent, r.Received, err
}

// GiveAll makes a peer that has promised a ballot equal to this process.
func (p *Process) GiveAll(ctx context.Context, arc ring.Arc, peer kv.Member, by kv.Ballot) (received int, err error) {
	r := reconcile.Comparison{Replica: p.replica, Peer: peer, By: by, Direction: reconcile.GiveAll, Hurry: true}
	err = r.Perform(ctx, arc)
	return r.Received, err
}

// Owned returns of how many arcs the process is the owner.
func (p *Process) Owned() int { return len(p.owner.Ranges.All()) }
