package kv

import (
	"fmt"
	"slices"

	"github.com/chordkv/chord/ring"
)

// The replicas of a key range elect its owner by majority. A node first asks them to promise its ballot (Peers.Grant).
// It then adopts the newest records that they hold, brings them in sync, and gives each a promise that names the new
// replica set (Peers.Settle). Replicas store their promises durably. See docs/decisions/0020-granted-claims.md.

// Ballot identifies an election, as in Paxos. The elected node sends its ballot with every read and write. Ballots are
// totally ordered, by epoch and then by node. The zero Ballot is older than all others.
type Ballot struct {
	Epoch uint64  // less than 2^63
	Owner ring.ID // the node that stands for election
}

// Newer reports whether t is newer than u.
func (t Ballot) Newer(u Ballot) bool {
	return t.Epoch > u.Epoch || t.Epoch == u.Epoch && t.Owner.Compare(u.Owner) > 0
}

// IsZero reports whether t is the zero Ballot.
func (t Ballot) IsZero() bool { return t == Ballot{} }

func (t Ballot) String() string { return fmt.Sprintf("%d by %v", t.Epoch, t.Owner.Short()) }

// Member identifies a replica: a server together with the state that it has stored. A server whose store has lost any
// promise or record counts as a different replica from then on; see Store.Birth.
type Member struct {
	Process ring.ID // the server's lowest virtual node identifier
	Birth   uint64  // Store.Birth: 1 for servers that bootstrapped the ring, random for others, and never 0
	Addr    string  // where to reach the replica; not part of its identity
}

// Is reports whether m and other are the same replica, regardless of their addresses.
func (m Member) Is(other Member) bool { return m.Process == other.Process && m.Birth == other.Birth }

// IsZero reports whether m identifies no replica.
func (m Member) IsZero() bool { return m.Birth == 0 }

// Promise is a server's durable election state for a key range that it replicates or once replicated. The ranges of one
// server's promises do not overlap. Promises are immutable, so callers must not modify their slices.
type Promise struct {
	Arc      ring.Arc
	Promised Ballot   // the newest ballot promised; the server rejects older ones
	Settled  Ballot   // the newest ballot whose replica set the server knows; zero if none
	Group    []Member // the replica set under Settled, with the owner first
	Before   []Member // the previous replica set during a membership change; otherwise empty
	Filled   Ballot   // the ballot of the owner that the server's data is in sync with; zero if none
}

// Check returns an error that wraps ErrInvalid if no correct owner could have issued the promise.
func (d *Promise) Check() error {
	for _, group := range [][]Member{d.Group, d.Before} {
		for i, m := range group {
			if m.IsZero() || Has(group[:i], m) { // a member that is in the group twice would count twice in a majority
				return fmt.Errorf("%w: promise lists an empty or duplicate replica: %v", ErrInvalid, group)
			}
		}
	}
	if d.Settled.IsZero() || len(d.Group) == 0 || !d.Filled.IsZero() && d.Filled != d.Settled {
		return fmt.Errorf("%w: promise has no ballot, no replica set, or data from a different ballot: %v", ErrInvalid, *d)
	}
	return nil
}

// Granted is a replica's response to Peers.Grant.
type Granted struct {
	Member   Member // the replica at the address that was called
	Last     uint64 // the highest Version.Time that it has assigned or seen
	Joining  bool   // it is not in the ring, but may join soon
	Leaving  bool   // it is leaving, and waits for other servers to take over its data; see Process.Leave
	Strained bool   // its store is full or slow; see Strainer
	Holdings []Holding
}

// Holding is a replica's state for one subrange of the key ranges in a Peers.Grant request.
type Holding struct {
	Deed    Promise // the replica's promise, clipped to the subrange; only Arc is set if there is no promise
	Summary Summary // digest of the replica's records in the subrange
}

// Has reports whether group contains m.
func Has(group []Member, m Member) bool { return slices.ContainsFunc(group, m.Is) }

// Most reports whether the predicate holds for a majority of group. An empty group has no majority.
func Most(group []Member, is func(Member) bool) bool {
	n := 0
	for _, m := range group {
		if is(m) {
			n++
		}
	}
	return 2*n > len(group)
}

// SameMembers reports whether a and b contain the same replicas in any order, using has to test membership.
func SameMembers(a, b []Member, has func([]Member, Member) bool) bool {
	return len(a) == len(b) && !slices.ContainsFunc(a, func(m Member) bool { return !has(b, m) })
}

// OwnFirst returns group with the given replica moved to the front. It does not modify group.
func OwnFirst(group []Member, own Member) []Member {
	i := slices.IndexFunc(group, own.Is)
	if i <= 0 {
		return group
	}
	return append([]Member{own}, slices.Delete(slices.Clone(group), i, i+1)...)
}

// RefOf returns a Ref that holds only m's address, for making RPCs to m.
func RefOf(m Member) ring.Ref { return ring.Ref{Addr: m.Addr} }

// RefsOf returns RefOf for each replica in group.
func RefsOf(group []Member) []ring.Ref {
	refs := make([]ring.Ref, len(group))
	for i, m := range group {
		refs[i] = ring.Ref{Addr: m.Addr}
	}
	return refs
}

// At returns a predicate that matches the virtual nodes of the server at addr.
func At(addr string) func(ring.Ref) bool { return func(r ring.Ref) bool { return r.Addr == addr } }

// SamePromise reports whether two promises are equal.
func SamePromise(a, b Promise) bool { return a.Arc == b.Arc && a.Alike(&b) }

// None reports whether the server has promised no ballot for the key range.
func (d *Promise) None() bool { return d.Promised.IsZero() }

// Over reports whether the promise names a replica set and no membership change is in progress, that is, whether
// Settled is set and Before is empty.
func (d *Promise) Over() bool { return !d.Settled.IsZero() && len(d.Before) == 0 }

// Alike reports whether two promises are equal apart from their key ranges.
func (d *Promise) Alike(other *Promise) bool {
	return d.Promised == other.Promised && d.Settled == other.Settled && d.Filled == other.Filled && slices.Equal(d.Group, other.Group) && slices.Equal(d.Before, other.Before)
}

// Superseded returns the error with which a replica rejects an owner because it has promised the given newer ballot.
func Superseded(by Ballot) error { return &SupersededError{Epoch: by.Epoch, Owner: by.Owner} }

// NoPromise is the promise for a position at which a server has promised nothing. It must not be modified.
var NoPromise Promise
