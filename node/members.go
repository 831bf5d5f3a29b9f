package node

import (
	"context"
	"slices"

	"github.com/chordkv/chord/ring"
)

// This file contains the server side of the RPCs in Peers.

// Neighbors returns a local virtual node's predecessor and successor list. The caller must not modify the list. The
// error is ErrNoNode or ErrNotReady.
func (p *Process) Neighbors(node ring.ID) (ring.View, error) {
	return p.ring.Neighbors(node)
}

// Notify tells a local virtual node that from may be its predecessor. The node verifies this by calling from in the
// background, even if that server is currently suspected. A genuine notification proves that the sender is alive, and a
// forged one costs only that RPC. The error is ErrNoNode or ErrNotReady.
func (p *Process) Notify(node ring.ID, from ring.Ref) error {
	return p.ring.Notify(node, from)
}

// Changed tells a local virtual node that the neighbors of from have changed. If from is its first successor, or would
// be a closer one, the node stabilizes at once instead of waiting for its next round. The error is ErrNoNode or
// ErrNotReady.
func (p *Process) Changed(node ring.ID, from ring.Ref) error {
	return p.ring.Changed(node, from)
}

// Route returns the next hops from a local virtual node toward id, excluding the nodes in avoid. If node is zero, the
// local node with the shortest route responds. The error is ErrNoNode or ErrNotReady.
func (p *Process) Route(node, id ring.ID, avoid []ring.ID) (ring.Step, error) {
	return p.ring.Route(node, id, avoid)
}

// Forward passes a recursive query to a local virtual node and returns at once. The node forwards the query in the
// background, and ignores duplicates. The error is ErrNoNode, ErrNotReady, or ErrInvalid if the query has no hops or
// more than Config.MaxHops.
func (p *Process) Forward(node ring.ID, q Query) error {
	return p.ring.Forward(node, q)
}

// Arrived delivers the response to one of this server's recursive queries. It ignores a response that no lookup is
// waiting for, and returns ErrInvalid for one with more than Config.MaxHops hops.
func (p *Process) Arrived(a Arrival) error {
	return p.ring.Arrived(a)
}

// Grant promises to reject older ballots in the given key ranges, and returns the server's state for them. See
// Peers.Grant.
func (p *Process) Grant(ctx context.Context, to Member, ballot Ballot, arcs []ring.Arc) (Granted, error) {
	if p.replica == nil {
		return Granted{}, ErrNotReady
	}
	return p.replica.Grant(ctx, to, ballot, arcs)
}

// Settle stores promises from an owner; see Peers.Settle. It records their replica sets even if it rejects their
// ballot.
func (p *Process) Settle(ctx context.Context, to Member, promises []Promise) (err error) {
	if p.replica == nil {
		return ErrNotReady
	}
	return p.replica.Settle(ctx, to, promises)
}

// Apply stores records for an owner. See Peers.Apply.
func (p *Process) Apply(ctx context.Context, to Member, by Ballot, records []Record, replaces []Version) ([]Version, error) {
	if p.replica == nil {
		return nil, ErrNotReady
	}
	return p.replica.Apply(ctx, to, by, records, replaces)
}

// Fetch reads records for an owner; see Peers.Fetch. A corrupt record is reported as an error rather than as absent, so
// that it does not count toward a quorum.
func (p *Process) Fetch(ctx context.Context, to Member, by Ballot, wants []Want) ([]Found, error) {
	if p.replica == nil {
		return nil, ErrNotReady
	}
	return p.replica.Fetch(ctx, to, by, wants)
}

// Exchange executes several read and write requests from an owner. It stores the records of all requests in one step,
// and reads the keys that they ask for. See Exchanger.
func (p *Process) Exchange(ctx context.Context, to Member, parts []Part) []PartAnswer {
	if p.replica == nil {
		return slices.Repeat([]PartAnswer{{Err: ErrNotReady}}, len(parts))
	}
	return p.replica.Exchange(ctx, to, parts)
}

// Prompt reports whether reads and writes of records never block on disk I/O.
func (p *Process) Prompt() bool {
	if p.replica == nil {
		return true
	}
	s, ok := p.replica.Store.(Prompter)
	return ok && s.Prompt()
}

// Confirm reports the ranges for which the server has promised a different ballot. See Confirmer.
func (p *Process) Confirm(ctx context.Context, to Member, ranges []OwnedRange) (refused []bool, err error) {
	if p.replica == nil {
		return nil, ErrNotReady
	}
	return p.replica.Confirm(ctx, to, ranges)
}

// Digest summarizes the records that the server stores in each key range. The error is ErrNotReady or a store error.
func (p *Process) Digest(ctx context.Context, arcs []ring.Arc) ([]Summary, error) {
	if p.replica == nil {
		return nil, ErrNotReady
	}
	return p.replica.Digest(ctx, arcs)
}

// Outline returns a list of hashes for each key range, from which the caller can tell where two replicas differ. See
// Peers.Outline.
func (p *Process) Outline(ctx context.Context, arcs []ring.Arc, detail Detail) ([]Outline, error) {
	if p.replica == nil {
		return nil, ErrNotReady
	}
	return p.replica.Outline(ctx, arcs, detail)
}

// Name looks up the keys and versions of records that the caller knows only by their hashes from Outline.
func (p *Process) Name(ctx context.Context, unnamed []Unnamed) ([]Entry, error) {
	if p.replica == nil {
		return nil, ErrNotReady
	}
	return p.replica.Name(ctx, unnamed)
}

// List returns up to limit keys and versions that the server stores in a key range, in ring order, starting after the
// cursor.
func (p *Process) List(ctx context.Context, arc ring.Arc, from Cursor, limit int) ([]Entry, error) {
	if p.replica == nil {
		return nil, ErrNotReady
	}
	return p.replica.List(ctx, arc, from, limit)
}

// ListKept is like List, and also returns the promise under which the server stores these records.
func (p *Process) ListKept(ctx context.Context, arc ring.Arc, from Cursor, limit int) (l Listing, err error) {
	if p.owner == nil {
		return Listing{}, ErrNotReady
	}
	return p.owner.ListKept(ctx, arc, from, limit)
}
