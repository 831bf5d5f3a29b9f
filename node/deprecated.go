package node

import (
	"slices"
	"time"

	"github.com/chordkv/chord/node/internal/owner"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// This file keeps programs working that were written for earlier releases.

// RecallContact does nothing.
//
// Deprecated: see Contact.
func (p *Process) RecallContact(Contact) {}

// Contact returns the period from the server's start until now. The result's Lasts field is true while the server is in
// a ring.
//
// Deprecated: see the type Contact.
func (p *Process) Contact() Contact {
	return Contact{Since: p.env.Began, Until: p.env.Runtime.Now(), Lasts: p.env.Ready()}
}

// Expect does nothing.
//
// Deprecated: the replicas of a key range already know each other.
func (p *Process) Expect([]ring.Ref, time.Duration) {}

// Standing returns an estimate of the number of live servers, based on gossip. The result's Minority field is true if
// any of this server's key ranges is unavailable.
//
// Deprecated: see the type Standing.
func (p *Process) Standing() Standing {
	closed := p.owner != nil && slices.ContainsFunc(p.owner.Nodes, func(n *owner.Node) bool { return len(n.ClosedArcs()) > 0 })
	return Standing{Alive: 1 + int(p.ring.Contacts.RosterSize.Load())/len(p.ring.Nodes), Minority: closed}
}

// Title is the former name of Ballot.
//
// Deprecated: use Ballot.
type Title = kv.Ballot

// Deed is the former name of Promise.
//
// Deprecated: use Promise.
type Deed = kv.Promise

// Claim states that a node has owned the key range Arc since the election numbered Epoch.
//
// Deprecated: see Ballot.
type Claim struct {
	Arc   ring.Arc
	Epoch uint64
}

// Contact is a period during which a server was in contact with its cluster. The type remains for compatibility and has
// no effect. A server may be down for any length of time, and is brought up to date when it returns.
type Contact = kv.Contact

// Stale returns false.
//
// Deprecated: see Contact.
func Stale(Contact, []Contact, time.Duration) bool { return false }

// Standing holds the numbers of servers that one server considers alive and dead.
//
// Deprecated: a key is writable whenever a majority of its replicas is available.
type Standing = kv.Standing
