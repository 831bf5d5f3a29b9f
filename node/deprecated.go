package node

import (
	"context"
	"slices"
	"time"

	"github.com/chordkv/chord/node/internal/owner"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// This file keeps programs working that were written for earlier releases.

// RecallContact does nothing, and is kept only for compatibility.
//
// Deprecated: a server may be down for any length of time, so it does not need to remember when it was last in contact
// with its cluster.
func (p *Process) RecallContact(Contact) {}

// Contact returns the period for which the server has been running. In the result, the field named Lasts is true if the
// server is currently a member of a ring.
//
// Deprecated: the server does not use this information. See the type Contact.
func (p *Process) Contact() Contact {
	return Contact{Since: p.env.Began, Until: p.env.Runtime.Now(), Lasts: p.env.Ready()}
}

// Expect does nothing, and is kept only for compatibility.
//
// Deprecated: the replicas of a key range store each other's identities, so a server does not need to be told which
// peers to expect.
func (p *Process) Expect([]ring.Ref, time.Duration) {}

// Standing returns an estimate of the number of live servers, based on gossip. In the result, the Minority field is
// true if any of this server's key ranges is unavailable.
//
// Deprecated: the availability of a key depends only on its own replicas, not on the number of live servers.
func (p *Process) Standing() Standing {
	closed := p.owner != nil && slices.ContainsFunc(p.owner.Nodes, func(n *owner.Node) bool { return len(n.ClosedArcs()) > 0 })
	return Standing{Alive: 1 + int(p.ring.Contacts.RosterSize.Load())/len(p.ring.Nodes), Minority: closed}
}

// Title is the former name of Ballot, which identifies one election of a key range's owner.
//
// Deprecated: use Ballot.
type Title = kv.Ballot

// Deed is the former name of Promise, which is the election state that a replica stores for a key range.
//
// Deprecated: use Promise.
type Deed = kv.Promise

// Claim records that a node owns a key range, together with the number of the election that made the node the owner.
//
// Deprecated: see Ballot.
type Claim struct {
	Arc   ring.Arc
	Epoch uint64
}

// Contact is a period during which a server was in contact with its cluster. The type remains for compatibility and has
// no effect. A server may be down for any length of time, and is brought up to date when it returns.
type Contact = kv.Contact

// Stale always returns false, and is kept only for compatibility.
//
// Deprecated: a server may be down for any length of time without becoming too stale to rejoin its ring.
func Stale(Contact, []Contact, time.Duration) bool { return false }

// Standing counts the servers that one server considers alive, and those that it considers dead.
//
// Deprecated: these counts do not affect which writes a server accepts. A key is writable whenever a majority of its
// replicas is available.
type Standing = kv.Standing

// Way is the former name of Joiner.
type Way = Joiner

// OpSeveral is the former name of OpTxn.
const OpSeveral = OpTxn

// Several is the former name of Txn.
func Several(parts []Op) (Op, error) { return Txn(parts) }

// MostTogether is the former name of MaxTxnBytes.
func MostTogether(maxValueBytes int) int { return MaxTxnBytes(maxValueBytes) }

// DoTogether is the former name of DoBatch.
func (p *Process) DoTogether(ctx context.Context, ops []Op) []Answer { return p.DoBatch(ctx, ops) }
