package owner

import (
	"math"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/contract/arcset"
	"github.com/chordkv/chord/internal/contract/replication"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// Replication implements contract.Server.Replication.
func (o *Owner) Replication() *replication.Status {
	s, now := &replication.Status{Nodes: make([]replication.Node, len(o.Nodes))}, o.Steady()
	serving := make([][]*Range, len(o.Nodes))
	for i, n := range o.Nodes {
		serving[i] = n.serving(now)
		for _, rng := range serving[i] {
			if rng.waitsForFill(now) {
				s.Ownerless += rng.Arc.Share()
				s.Nodes[i].Unowned = true
			} else {
				s.Owned = append(s.Owned, rng.Arc)
			}
			if behind := append(n.membersBehind(rng, now), n.futureMembers(rng, now)...); len(behind) > 0 {
				s.Behind = append(s.Behind, behind...)
				s.Nodes[i].Degraded = true
			}
			if s.SmallestSet == 0 || len(rng.Group) < s.SmallestSet {
				s.SmallestSet = len(rng.Group)
			}
		}
	}
	for i, n := range o.Nodes {
		n.reportHandovers(s, serving[i], now)
	}
	s.Behind = replication.Merge(s.Behind)
	o.catchUps.report(s.Behind, now)
	var owners []kv.Member
	for _, group := range o.ownGroups() {
		if !o.Suspected(kv.RefOf(group[0])) {
			owners = append(owners, group[0])
		}
	}
	s.Owners = addressesOf(owners, []string{o.Address})
	return s
}

// InSyncReplicas implements contract.Server.InSyncReplicas.
func (o *Owner) InSyncReplicas() int {
	var counts []int
	now := o.Steady()
	for _, n := range o.Nodes {
		for _, rng := range n.serving(now) {
			count := 0
			for _, m := range rng.Group[1:] {
				if n.upToDate(m, rng, now) {
					count++
				}
			}
			counts = append(counts, count)
		}
	}
	if len(counts) == 0 {
		return o.assignedReplicasUp()
	}
	return slices.Min(counts)
}

// assignedReplicasUp returns the lowest number of other replicas that are up, among the replica sets that the ring
// assigns to this server's virtual nodes. It is 0 if one of them has lost its quorum.
func (o *Owner) assignedReplicasUp() int {
	lowest := o.Config.Replicas - 1
	for _, n := range o.Nodes {
		if len(n.ClosedArcs()) > 0 {
			return 0
		}
		up := 0
		for _, r := range n.Snap.Load().Group {
			if r.Addr != o.Address && !o.Suspected(r) {
				up++
			}
		}
		lowest = min(lowest, up)
	}
	return lowest
}

// ReplicaAddrs implements contract.Server.ReplicaAddrs.
func (o *Owner) ReplicaAddrs() []string {
	var members []kv.Member
	now := o.Steady()
	for _, n := range o.Nodes {
		for _, rng := range n.serving(now) {
			members = append(members, rng.Group...)
		}
	}
	return addressesOf(members, []string{o.Address})
}

// upToDate reports whether a member of a range's replica set is up and in sync.
func (n *Node) upToDate(m kv.Member, rng *Range, now time.Time) bool {
	known, absent := n.lags.of(m), n.absent(m, now) > 0
	return known.inSync(rng.Arc, now) && !absent
}

// serving returns the ranges that the node is serving. A node gives up its ranges while it re-elects itself, and
// requests wait meanwhile. Those ranges still count, unless the election is slow.
func (n *Node) serving(now time.Time) []*Range {
	before := n.candidacy.Load()
	ranges := n.owner.Ranges.All()
	for _, c := range []*candidacy{before, n.candidacy.Load()} { // an election may have begun or ended in between
		if c != nil && c.running && now.Sub(c.began) < n.owner.Config.ReplicaTimeout {
			ranges = c.had
		}
	}
	var own []*Range
	for _, rng := range ranges {
		if rng.Node == n && !rng.lacksQuorum {
			own = append(own, rng)
		}
	}
	return own
}

// waitsForFill reports whether the owner cannot serve the range until it has filled a replica. Such a replica responds,
// but rejects reads and writes, so it cannot take the place of one that is down.
func (rng *Range) waitsForFill(now time.Time) bool {
	n := rng.Node
	unfilled := func(m kv.Member) bool {
		known := n.lags.of(m)
		rejects := slices.ContainsFunc(known.unfilled, func(arc ring.Arc) bool { return len(arc.Overlap(rng.Arc)) > 0 })
		return rejects && !known.inSync(rng.Arc, now) && !n.isDown(m, now)
	}
	usable := func(m kv.Member) bool { return !unfilled(m) && !n.isDown(m, now) }
	return slices.ContainsFunc(rng.Group, unfilled) && !kv.Most(rng.Group, usable)
}

// isDown reports whether a replica is unreachable. A replica stays absent until its repair has ended, so a transfer is
// the first sign of its return.
func (n *Node) isDown(m kv.Member, now time.Time) bool {
	receiver, _ := n.owner.catchUps.at(m.Addr)
	return n.owner.Suspected(kv.RefOf(m)) || n.absent(m, now) > 0 && receiver.IsZero()
}

// membersBehind returns the members of a range's replica set that are not in sync.
func (n *Node) membersBehind(rng *Range, now time.Time) (behind []replication.Lag) {
	o := n.owner
	for _, m := range rng.Group[1:] {
		if n.upToDate(m, rng, now) {
			continue
		}
		l := replication.Lag{Addr: m.Addr, Share: rng.Arc.Share()}
		receiver, _ := o.catchUps.at(m.Addr)
		switch {
		case n.isDown(m, now):
			l.State = replication.Down
		case !receiver.IsZero() && !receiver.Is(m): // The server has lost its data.
			l.State, l.Left = replication.Filling, n.leftToFill(receiver, rng.Arc)
		default:
			missed := int64(o.missed.count(rng, m))
			l.State, l.Left = replication.Unchecked, o.leftToCopy(m.Addr, rng.Arc, missed)
			if missed > 0 || l.Left > 0 {
				l.State = replication.Missed
			}
		}
		behind = append(behind, l)
	}
	return behind
}

// futureMembers returns the servers outside a range's replica set that are about to replicate or own some of its keys.
func (n *Node) futureMembers(rng *Range, now time.Time) (behind []replication.Lag) {
	o, snap := n.owner, n.Snap.Load()
	add := func(addr string, arcs []ring.Arc) {
		member := slices.ContainsFunc(rng.Group, func(m kv.Member) bool { return m.Addr == addr })
		if member || o.Suspected(ring.Ref{Addr: addr}) {
			return
		}
		receiver, running := o.catchUps.at(addr)
		receiver.Addr = addr
		for _, arc := range arcs {
			l := replication.Lag{Addr: addr, State: replication.Filling, Share: arc.Share(), Left: n.leftToFill(receiver, arc)}
			if blocking := n.obstacle.Load(); blocking != nil && blocking.addr != addr && len(running) == 0 {
				l.BlockedBy, l.Error = blocking.addr, blocking.err.Error()
			}
			behind = append(behind, l)
		}
	}
	// The node does not know where the ring has assigned its other keys, until it is asked to copy them.
	kept := rng.Arc.Overlap(snap.Arc)
	if n.Yields() {
		kept = nil
	}
	for _, t := range o.catchUps.transfers() {
		if !covers(kept, t.arc) {
			add(t.to, t.arc.Overlap(rng.Arc))
		}
	}
	if settled, held := n.Settled(); settled && !held {
		return behind
	}
	// While a replica may still return, the ring already names its replacement, but nothing is copied.
	waiting := slices.ContainsFunc(rng.Group, func(m kv.Member) bool { return n.absent(m, now) > 0 || o.Suspected(kv.RefOf(m)) })
	for _, r := range snap.Group {
		if _, running := o.catchUps.at(r.Addr); !waiting || len(running) > 0 {
			add(r.Addr, kept)
		}
	}
	return behind
}

// leftToFill estimates how many records of a key range a new replica still needs.
func (n *Node) leftToFill(m kv.Member, arc ring.Arc) int64 {
	if covers(n.lags.of(m).prepared, arc) {
		return 0
	}
	// A running copy has counted the records that the server already has, as after an interruption.
	_, running := n.owner.catchUps.at(m.Addr)
	for _, t := range running {
		if left := t.progress.Left.Load(); t.arc == arc && left > 0 {
			return left
		}
	}
	return n.owner.leftToCopy(m.Addr, arc, math.MaxInt64)
}

// leftToCopy estimates how many records of a key range the server at addr still needs, given how many writes it has
// missed. A comparison alone would underestimate that, because it finds the differences only as it proceeds.
func (o *Owner) leftToCopy(addr string, arc ring.Arc, missed int64) int64 {
	var expected, found int64
	if missed > 0 {
		if sums, err := o.replica.Store.Digest([]ring.Arc{arc}); err == nil {
			expected = min(missed, int64(sums[0].Count))
		}
	}
	_, running := o.catchUps.at(addr)
	for _, t := range running {
		if arc.Contains(t.arc.Through) {
			expected -= t.copied()
			found += t.progress.Left.Load()
		}
	}
	return max(expected, found)
}

// reportHandovers adds to s the differences between the ranges that the node is serving and the range that the ring
// assigns to it. s.Owned must be complete.
func (n *Node) reportHandovers(s *replication.Status, serving []*Range, now time.Time) {
	o, snap := n.owner, n.Snap.Load()
	if !snap.Serving || n.Yields() {
		for _, rng := range serving {
			s.Outgoing += rng.Arc.Share()
		}
		return
	}
	incoming := []ring.Arc{snap.Arc}
	for _, rng := range serving {
		s.Outgoing += shareOf(remainder(rng.Arc, snap.Arc))
		incoming = arcset.Without(incoming, rng.Arc)
	}
	if len(incoming) == 0 {
		return
	}
	s.Incoming += shareOf(incoming)
	s.Nodes[n.Index].Unowned = true
	_, running := o.catchUps.at(o.Address)
	if slices.ContainsFunc(running, func(t *transfer) bool { return snap.Arc.Contains(t.arc.Through) }) {
		s.Behind = append(s.Behind, replication.Lag{
			Addr: o.Address, State: replication.Filling, Share: shareOf(incoming), Left: o.leftToCopy(o.Address, snap.Arc, 0),
		})
	}
	for _, arc := range s.Owned { // Another virtual node of this server may be the owner.
		incoming = arcset.Without(incoming, arc)
	}
	s.Ownerless += shareOf(n.ownerless(incoming, now))
}

// ownerless returns those parts of the node's unowned keys that no server has been serving for Config.ReplicaTimeout.
// It omits the parts that ClosedArcs reports.
func (n *Node) ownerless(unowned []ring.Arc, now time.Time) []ring.Arc {
	since := now
	if c := n.candidacy.Load(); c != nil && c.running {
		since = c.began
	}
	if current := n.attempt.Load(); current != nil {
		since = current.since
		for _, promise := range current.owners {
			if !n.owner.Suspected(kv.RefOf(promise.Group[0])) {
				unowned = arcset.Without(unowned, promise.Arc)
			}
		}
	}
	if deposed := n.deposed.Load(); deposed != nil && deposed.After(since) {
		since = *deposed
	}
	if now.Sub(since) < n.owner.Config.ReplicaTimeout {
		return nil
	}
	for _, closed := range n.ClosedArcs() {
		unowned = arcset.Without(unowned, closed.Arc)
	}
	return unowned
}

func shareOf(arcs []ring.Arc) (share float64) {
	for _, arc := range arcs {
		share += arc.Share()
	}
	return share
}
