package kv

// Lineage says which forced election an election result descends from. Both fields are epochs of ballots. The zero
// Lineage is unknown, because a server of an older release has produced or stored the result.
//
// The replicas that a forced election gives up may still be running, and may hold elections of their own. Ballots
// cannot rank the two histories, because the abandoned one may well have the newer ballot.
type Lineage struct {
	// Forced is the last forced election among the result and its ancestors, or 0 if none is known.
	Forced uint64
	// Since limits that knowledge. An ancestor up to this epoch may have been forced without a record.
	Since uint64
}

// OrSince returns l, unless it is unknown. In that case, it returns all that is known of a result with the given epoch.
func (l Lineage) OrSince(epoch uint64) Lineage {
	if l == (Lineage{}) {
		l.Since = epoch
	}
	return l
}

// Abandons reports whether l has a forced election from which other provably does not descend, and which is later than
// all of other's. The argument must be a result of OrSince.
func (l Lineage) Abandons(other Lineage) bool { return l.Forced > max(other.Forced, other.Since) }

// Side is a server's verdict on whether it is cut off from its ring.
type Side uint8

// The values are those of GrantResponse.side.
const (
	SideUndecided Side = iota // the server is new, never gives up on replicas, or runs an older release
	SideMajority              // it reaches most of the neighbors that it knew
	SideMinority              // it does not
)
