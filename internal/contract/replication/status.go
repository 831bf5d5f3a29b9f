package replication

import (
	"slices"

	"github.com/chordkv/chord/ring"
)

// Status is what one server knows about the key ranges that it owns, or is about to own. Shares are fractions of the
// ring.
type Status struct {
	Owned  []ring.Arc `json:"-"`      // the ranges that the server is serving
	Owners []string   `json:"-"`      // the other servers whose ranges this server replicates
	Nodes  []Node     `json:"-"`      // in the order of node.Status.Nodes
	Behind []Lag      `json:"behind"` // sorted by address
	// SmallestSet is the size of the smallest replica set among Owned, or 0 if the server owns nothing.
	SmallestSet int `json:"smallest_set"`
	// Outgoing is the share that the server owns although the ring assigns it elsewhere, and Incoming is the share that
	// the ring assigns to the server although the server does not own it.
	Outgoing float64 `json:"outgoing_share"`
	Incoming float64 `json:"incoming_share"`
	// Ownerless is the part of Incoming that has had no owner for longer than a normal failover takes. It excludes the
	// ranges that the server reports as having no quorum. It also includes the ranges that the server owns, but cannot
	// serve until it has filled a replica.
	Ownerless float64 `json:"ownerless_share"`
}

// Node summarizes the state of one virtual node.
type Node struct {
	Unowned  bool // it is not serving all of the range that the ring assigns to it
	Degraded bool // one of its replicas is down or behind
}

// Short reports whether a replica set has fewer than the given number of members.
func (s *Status) Short(replicas int) bool { return s.SmallestSet > 0 && s.SmallestSet < replicas }

// Unowned returns the share of the ring that none of the servers owns.
func Unowned(servers []*Status) (share float64) {
	var arcs []ring.Arc
	for _, s := range servers {
		arcs = append(arcs, s.Owned...)
	}
	slices.SortFunc(arcs, func(a, b ring.Arc) int { return a.After.Compare(b.After) }) // keeps the list of gaps short
	gaps := []ring.Arc{ring.FullArc()}
	for _, arc := range arcs {
		if arc.IsFull() {
			return 0
		}
		var left []ring.Arc
		for _, gap := range gaps {
			left = append(left, gap.Overlap(ring.Arc{After: arc.Through, Through: arc.After})...)
		}
		gaps = left
	}
	for _, gap := range gaps {
		share += gap.Share()
	}
	return share
}
