package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/contract/arcset"
	"github.com/chordkv/chord/internal/contract/forced"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// This file has checkQuorumKept, which consists of two rules. Versions fall only from one side of a forced election to
// the other, and never in a ring of fewer than Config.Replicas peers. And no forced election gives up replicas that have
// kept their quorum.

// branch identifies the last forced election in the history of a key. It is zero if there was none.
type branch struct {
	epoch uint64
	by    ring.ID
}

// small reports whether the ring has too few peers to fill a replica set.
func (c *offlineCheck) small() bool { return len(c.r.w.hosts) < c.r.s.Node.Replicas }

func (c *offlineCheck) wasForced(at ring.ID) bool {
	return slices.ContainsFunc(c.forced, func(arc ring.Arc) bool { return arc.Contains(at) })
}

// mayHaveLost reports whether the ring may lack acknowledged writes at a position, until their replay.
func (c *offlineCheck) mayHaveLost(at ring.ID) bool { return !c.small() && c.wasForced(at) }

// branchOf returns the branch on which a host would serve a key. A small ring must behave as if it had only one.
func (c *offlineCheck) branchOf(h *Host, at ring.ID) branch {
	if !c.mayHaveLost(at) {
		return branch{}
	}
	lineage := storedPromise(h, at).Lineage
	return branch{lineage.Forced, lineage.By}
}

// checkServed checks the order of the ring's own results. A replayed write counts from the first result that shows it.
func (c *offlineCheck) checkServed(k *offlineKey, op *Operation, d *offlineDebt) {
	owner, ok := numberOf(op.Result.Owner.Addr)
	if !ok || int(owner) >= len(d.branches) || c.branchOf(c.r.w.hosts[owner], op.ID) != d.branches[owner] {
		return // The operation may have taken place on either branch.
	}
	v, b := op.Result.Version, d.branches[owner]
	if below(v, d.served[owner]) {
		c.fail(checkQuorumKept, op, "has version %v from %s, although the ring had already served version %v", v, addrOf(int(owner)), d.served[owner])
	}
	if v.Newer(k.served[b]) {
		k.served[b] = v
	}
}

// sides records for each ordered pair of peers which of them has left the other.
type sides map[[2]*Host]standing

// standing is the relation of a peer to another one.
type standing struct {
	parted time.Duration // when they were last seen apart
	// mayStay is true if the peer has been awake since they were last connected.
	mayStay bool
	// stayed is true if the other one has left: it was not awake, or it was on a smaller side of a partition.
	stayed bool
}

// awake reports whether a peer is in its ring and not paused.
func awake(h *Host) bool { return h.Ready() && !h.paused }

func (r *runner) together(a, b *Host) bool { return awake(a) && awake(b) && r.connected(a, b) }

// side returns the peers that are awake and connected to a peer, including that peer.
func (r *runner) side(h *Host) []*Host {
	return slices.DeleteFunc(slices.Clone(r.w.hosts), func(other *Host) bool { return !r.together(h, other) })
}

func (s sides) update(r *runner) {
	all := make([][]*Host, len(r.w.hosts))
	// counted is the size of each side as the other sides know it. They count a returning peer from their next poll.
	counted := make([]int, len(r.w.hosts))
	for i, h := range r.w.hosts {
		all[i] = r.side(h)
		for _, p := range all[i] {
			if r.w.now-s[[2]*Host{p, p}].parted >= 2*r.s.Node.HealInterval {
				counted[i]++
			}
		}
	}
	for i, h := range r.w.hosts {
		for j, other := range r.w.hosts {
			st := s[[2]*Host{h, other}]
			switch {
			case !awake(h):
				st = standing{parted: r.w.now}
			case slices.Contains(all[i], other):
				st.mayStay, st.stayed = true, st.stayed && r.w.now-st.parted < r.s.Node.ForgetDead
			default:
				st.parted = r.w.now
				st.stayed = st.stayed || !awake(other) || st.mayStay && len(all[i]) > counted[j]
			}
			s[[2]*Host{h, other}] = st
		}
	}
}

// forcing is Options.forcing. A replica set has kept its quorum if a majority of it is awake and connected, not counting
// the replicas that have left a peer on the candidate's side.
func (c *offlineCheck) forcing(candidate *Host, e forced.Election) {
	r, arcs := c.r, slices.Concat(e.Continued, e.Reopened)
	r.returned.forcing(candidate, e)
	c.forced = append(c.forced, arcs...)
	c.sides.update(r)
	side := r.side(candidate)
	left := func(replica *Host) bool {
		return slices.ContainsFunc(side, func(h *Host) bool { return c.sides[[2]*Host{h, replica}].stayed })
	}
	keys := slices.DeleteFunc(slices.Clone(r.ackedWrites.placed), func(k placedKey) bool { return !arcset.Contains(arcs, k.id) })
	slices.SortFunc(keys, func(a, b placedKey) int { return a.id.Compare(b.id) })
	promises := r.allPromises()
	for i, d := range r.newestPromises(keys, promises) {
		if d == nil {
			continue
		}
		kept := slices.DeleteFunc(r.runningReplicas(d, promises), func(m node.Member) bool { return left(r.w.Host(hostOf(m))) })
		for _, m := range kept {
			quorum := slices.DeleteFunc(slices.Clone(kept), func(other node.Member) bool {
				return !r.together(r.w.Host(hostOf(m)), r.w.Host(hostOf(other)))
			})
			if isMajority(d.Group, quorum) && (len(d.Before) == 0 || isMajority(d.Before, quorum)) {
				detail := fmt.Sprintf("%s forces an election for %q without %v, although %s has kept a quorum", candidate.addr, keys[i].name, e.Missed, m.Addr)
				r.checker.report(checkQuorumKept, detail, candidate.Number(), hostOf(m))
				return
			}
		}
	}
}
