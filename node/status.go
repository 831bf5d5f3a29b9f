package node

import (
	"context"
	"slices"
	"time"

	"github.com/chordkv/chord/node/internal/hlc"
	"github.com/chordkv/chord/ring"
)

// Status is a snapshot of a server's state.
type Status struct {
	Identity   Identity
	Addr       string
	Ready      bool
	Alone      bool         // see Process.Alone
	Nodes      []NodeStatus // sorted by identifier
	Known      []string     // a copy of Process.Known
	Heard      int          // number of remote virtual nodes in the routing table, learned through gossip
	Watches    Watches
	Repair     RepairStatus
	Store      StoreStats
	StoreError error // why the store rejects writes, or nil
	Strain     error // why the store counts as full or slow, or nil
	ShortOfCPU bool  // the server has handed its key ranges to other servers for that reason
	ClockError error // why the clock prevents writes, or nil
	// ClockOff is how far the system clock is off. It is the system time minus the corrected time that the server's
	// Timekeeper reports, so it is 0 if the system clock is correct.
	ClockOff time.Duration
	// TombstoneGrace is how long the server currently keeps tombstones, or 0 if it keeps them forever. It can be longer
	// than Config.TombstoneGrace, because the server may have adopted a peer's longer period.
	TombstoneGrace time.Duration

	Standing Standing // Deprecated: see NodeStatus.Closed
	Contact  Contact  // Deprecated: see Contact
}

// NodeStatus is a snapshot of one virtual node's state.
type NodeStatus struct {
	View    ring.View
	Fingers []ring.Ref
	// Serving is true if the node has joined the ring and answers requests for its key range.
	Serving bool
	// Settled is true if the node owns its key range and the range's replicas are in sync. The field stays true while
	// the server waits for a replica that is briefly down; see RepairStatus.Held.
	Settled bool
	// Group is the desired replica set of the node's key range, according to the current ring.
	Group []ring.Ref
	// Closed lists the parts of the node's key range that are unavailable because they have no quorum.
	Closed []*ClosedError
}

// Status returns a snapshot of the server's state.
func (p *Process) Status() Status {
	st := Status{
		Identity: p.env.Identity, Addr: p.env.Address, Ready: p.env.Ready(), Alone: p.Alone(), Known: slices.Clone(p.ring.Known()),
		Heard: int(p.ring.Contacts.RosterSize.Load()), Repair: p.RepairStatus(), Standing: p.Standing(), Contact: p.Contact(),
	}
	if k, ok := p.env.Runtime.(*hlc.Timekeeper); ok {
		st.ClockOff = k.Off()
	}
	arcs := make([]ring.Arc, len(p.ring.Nodes))
	for i, n := range p.ring.Nodes {
		s := n.Snap.Load()
		arcs[i] = s.Arc
		st.Nodes = append(st.Nodes, NodeStatus{View: s.View, Fingers: n.Fingers(), Serving: s.Serving, Settled: s.Serving, Group: s.Group})
	}
	if p.replica == nil {
		return st
	}
	st.Watches, st.ClockError = p.replica.Watched.Load().Count(), p.replica.Clock.Trusted(p.replica.Clock.Read())
	if p.env.Config.PeerToPeer && hlc.Unconfirmed(st.ClockError) { // the normal state of a peer that reaches no other
		st.ClockError = nil
	}
	st.Store, st.StoreError, st.Strain = p.replica.Store.Stats(), p.replica.Store.Writable(), p.replica.Strained()
	st.ShortOfCPU = p.health.active.Load() && p.health.starved.Load()
	st.TombstoneGrace = p.owner.TombstoneGrace()
	for i, n := range p.owner.Nodes {
		settled, _ := n.Settled()
		st.Nodes[i].Settled = settled && len(p.owner.Ranges.Unowned(n, arcs[i])) == 0
		st.Nodes[i].Closed = n.ClosedArcs()
	}
	return st
}

// Shut reports whether all of the server's keys are unavailable, that is, whether NodeStatus.Closed covers the whole
// key range of every virtual node.
func (s *Status) Shut() bool {
	for i := range s.Nodes {
		closed := 0.0
		for _, e := range s.Nodes[i].Closed {
			closed += e.Arc.Share()
		}
		if own := s.Nodes[i].View.Arc().Share(); closed < own*(1-1e-9) { // sums of fractions are not exact
			return false
		}
	}
	return len(s.Nodes) > 0
}

// Fingers returns the distinct fingers of one of the server's virtual nodes, as in NodeStatus.Fingers, or nil if the
// server has no such node. The caller must not modify the slice.
func (p *Process) Fingers(node ring.ID) []ring.Ref {
	n, err := p.ring.Node(node)
	if err != nil {
		return nil
	}
	return n.Fingers()
}

// CheckQuorum returns an error if the server reaches a majority in none of its replica sets. It calls the other
// servers, so it also notices a network partition while the server is idle.
func (p *Process) CheckQuorum(ctx context.Context) error {
	if p.owner == nil {
		return nil
	}
	return p.owner.CheckQuorum(ctx)
}

// CheckReplicas returns nil if the next server of a rolling restart may be stopped, and otherwise the reason to wait.
// It calls the other servers, and covers every replica set that this server is a member of, or was a member of before
// it lost its data.
//
// Until the check has succeeded once, it also waits until the ring has replaced every replica that is down, if the ring
// has a server to spare. From then on, a replica that is down does not fail the check.
func (p *Process) CheckReplicas(ctx context.Context) error {
	if !p.env.Ready() {
		return ErrNotReady
	}
	if p.owner == nil || p.Alone() {
		return nil
	}
	return p.owner.CheckReplicas(ctx)
}

// Grace returns how long the server would now wait before it replaces a replica that is down. The wait depends on how
// much data the server stores, and is at most Config.Grace. It is 0 for a server without a store.
func (p *Process) Grace() time.Duration {
	if p.replica == nil {
		return 0
	}
	return p.owner.CurrentGrace()
}

// RoundTrip returns the mean round-trip time to the server at an address, or 0 if none has been measured.
func (p *Process) RoundTrip(addr string) time.Duration { return p.env.RoundTrips.Of(addr).Mean() }
