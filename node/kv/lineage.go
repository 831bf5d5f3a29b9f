package kv

import "github.com/chordkv/chord/ring"

// Lineage says which forced election an election result descends from. Forced and Since are epochs of ballots. The
// zero Lineage is unknown, because a server of an older release has produced or stored the result.
//
// The replicas that a forced election gives up may still be running, and may hold elections of their own. Ballots
// cannot rank the two histories, because the abandoned one may well have the newer ballot.
type Lineage struct {
	// Forced is the last forced election among the result and its ancestors, or 0 if none is known.
	Forced uint64
	// By completes the ballot of that election, because the two sides of a partition can choose the same epoch. It is
	// zero if a server that knows only the epoch has produced or stored the result.
	By ring.ID
	// Since limits that knowledge. An ancestor up to this epoch may have been forced without a record.
	Since uint64
	// Inherits is a fingerprint of the lineage that the forced election has replaced, if the election has kept every
	// write that a quorum acknowledged in that lineage. It is zero if that is not known.
	Inherits uint64
}

// OrSince returns l, unless it is unknown. In that case, it returns all that is known of a result with the given epoch.
func (l Lineage) OrSince(epoch uint64) Lineage {
	if l == (Lineage{}) {
		l.Since = epoch
	}
	return l
}

// Abandons reports whether l has a forced election from which other provably does not descend, and which is later than
// all of other's. The argument must be a result of OrSince. If either lacks the field By, equal epochs count as the
// same election.
func (l Lineage) Abandons(other Lineage) bool {
	winsTie := l.Forced == other.Forced && !other.By.IsZero() && l.By.Compare(other.By) > 0
	return l.Forced > other.Since && (l.Forced > other.Forced || winsTie)
}

// Side is a server's verdict on whether it is cut off from its ring.
type Side uint8

// The values are those of GrantResponse.side.
const (
	SideUndecided Side = iota // the server is new, never gives up on replicas, or runs an older release
	SideMajority              // it reaches most of the neighbors that it knew
	SideMinority              // it does not
	SideReturned              // like SideMajority, but with Config.WorkOffline it has been away, and has had no quorum since
)
