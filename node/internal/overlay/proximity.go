package overlay

import (
	"context"
	"math"
	"math/bits"
	"slices"
	"time"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/ring/peertable"
)

// Proximity [ToN, section V-F; Gummadi et al., SIGCOMM 2003]: the ring leaves open which node of an interval is the
// finger, and which of the nodes before an identifier is the next hop. With Config.FingerCandidates of more than 1,
// round trips decide. A wrong round trip in the table makes a lookup slower, never wrong.

// usesProximity reports whether round trips decide on fingers and hops.
func (o *Overlay) usesProximity() bool { return o.Config.FingerCandidates > 1 }

// toll is the ring.Toll of a node by the round trip to it, 0 if that is unknown.
func (o *Overlay) toll(to ring.Ref) float64 {
	known := o.RoundTrips.Of(to.Addr)
	if known == 0 {
		return 0
	}
	return float64(max(known.Mean(), peertable.TripUnit))
}

// maxMeasured bounds to how many strangers a step of fix_fingers measures the round trip. A newcomer knows those to
// most of its candidates after a few passes, and a node in a ring at rest knows all.
const maxMeasured = 4

// measureUnknown measures the round trips to the first maxMeasured of the nodes to which none is known.
func (n *Node) measureUnknown(ctx context.Context, nodes []ring.Ref) {
	measured := 0
	for _, r := range nodes {
		if n.overlay.RoundTrips.Of(r.Addr) != 0 || r.Addr == n.overlay.Address || n.overlay.Suspected(r) {
			continue
		}
		_ = n.measure(ctx, r) // a failure marks the node as slow or as suspected
		if ctx.Err() != nil {
			return
		}
		measured++
		if measured == maxMeasured {
			return
		}
	}
}

// measure measures the round trip to a node by calling Changed. That has the smallest answer of all calls, and has no
// effect unless n is, or should be, the successor of that node.
func (n *Node) measure(ctx context.Context, to ring.Ref) error {
	return n.overlay.CallSoon(ctx, to, func(ctx context.Context) error { return n.overlay.Peers.Changed(ctx, to, n.Self) })
}

// chooseFinger returns the candidate for a finger with the shortest known round trip. The first candidate has just
// answered. The others are from its successor list, so they may be dead, and one is chosen only if it answers, too.
func (n *Node) chooseFinger(ctx context.Context, candidates []ring.Ref) ring.Ref {
	n.measureUnknown(ctx, candidates)
	for range maxMeasured {
		best := n.fastest(candidates)
		if best == candidates[0] {
			return best
		}
		if err := n.measure(ctx, best); err == nil {
			return best
		}
		candidates = slices.DeleteFunc(candidates, func(r ring.Ref) bool { return r == best })
	}
	return candidates[0]
}

// fastest returns the candidate with the shortest known round trip, the first if none is known. One that is a finger
// already is kept unless another takes less than three quarters of its time. Own nodes are left out: lookups consult
// what they know anyway.
func (n *Node) fastest(candidates []ring.Ref) ring.Ref {
	best, shortest := candidates[0], time.Duration(0)
	present := n.Fingers()
	for _, c := range candidates {
		known := n.overlay.RoundTrips.Of(c.Addr)
		if known == 0 || n.overlay.Suspected(c) || c.Addr == n.overlay.Address {
			continue
		}
		trip := max(known.Mean(), peertable.TripUnit)
		if slices.Contains(present, c) {
			trip = trip * 3 / 4
		}
		if shortest == 0 || trip < shortest {
			best, shortest = c, trip
		}
	}
	return best
}

// Acquaint is Process.Acquaint.
func (o *Overlay) Acquaint(members kv.Membership, roundTrip func(to ring.Ref) time.Duration) {
	nearest := func(candidates []ring.Ref) ring.Ref {
		return slices.MinFunc(candidates, func(a, b ring.Ref) int { return int(roundTrip(a) - roundTrip(b)) })
	}
	for _, n := range o.Nodes {
		n.Update(func(st *ring.State) bool {
			st.IdealFingers(members.Refs, min(max(1, o.Config.FingerCandidates), 1+o.Config.Successors), nearest)
			return true
		})
		for _, r := range slices.Concat(n.Fingers(), n.Snap.Load().View.Succs) {
			if o.RoundTrips.Of(r.Addr) == 0 && r.Addr != o.Address {
				o.RoundTrips.Observe(r.Addr, roundTrip(r))
			}
		}
	}
}

// Nearest returns replicas in the order of their round trips, as far as these differ by a quarter and by a
// millisecond. Where no round trip is known, coordinates tell it; replicas of which nothing is known come last.
func (o *Overlay) Nearest(replicas []ring.Ref) []ring.Ref {
	byDistance := func(a, b ring.Ref) int { return o.Distance(a) - o.Distance(b) }
	if slices.IsSortedFunc(replicas, byDistance) {
		return replicas
	}
	replicas = slices.Clone(replicas)
	slices.SortStableFunc(replicas, byDistance)
	return replicas
}

// Distance returns how far a peer is, in steps: of a millisecond up to 8 ms, and then of an eighth to a quarter of
// the round trip.
func (o *Overlay) Distance(r ring.Ref) int {
	d := o.RoundTrips.Of(r.Addr).Mean()
	if d == 0 {
		d = o.estimateRoundTrip(r.Addr)
	}
	if d == 0 {
		return math.MaxInt
	}
	ms := uint64(d / time.Millisecond)
	shift := max(bits.Len64(ms)-3, 0)
	return shift<<2 + int(ms>>shift)
}
