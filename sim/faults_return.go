package sim

import (
	"context"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/contract/arcset"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

// This file has the faults in which a server returns without its latest data: with an empty disk, or with an old
// snapshot of its disk. Several such losses at once can destroy data in any system, so each fault first checks that the
// guarantees cover it, and otherwise lets the server keep its disk.

// returnEmpty restarts a stopped server at its address, with a new identity and an empty disk. The replicas in forgiven
// have been lost too, but the ring has reported that it no longer needs them.
func (r *runner) returnEmpty(h *Host, forgiven []node.Member, emptied *Effect) {
	if st := &r.hosts[h.Number()]; st.phase != phaseAway || !st.returns {
		return
	}
	emptied.due(1)
	if !r.dispensable(h, forgiven) {
		r.join(h, "restart")
		return
	}
	h.Replace()
	emptied.realize()
	r.event("disk-lost", h.Number(), "")
	r.join(h, "join")
}

// dispensable reports whether every current replica set of a host keeps a majority if the host loses its disk.
func (r *runner) dispensable(h *Host, forgiven []node.Member) bool {
	self, promises := memberOf(h), r.allPromises()
	surviving := slices.Clone(promises)
	surviving[h.Number()] = nil // A change of the replica set is not complete if only the lost disk knows that it is.
	for _, d := range slices.Concat(promises...) {
		remains := func(m node.Member) bool {
			present := m.Is(memberOf(r.w.Host(hostOf(m)))) && !r.goneForGood(hostOf(m)) && !awaitsRefill(m, d, promises)
			return present && !m.Is(self) || slices.ContainsFunc(forgiven, m.Is)
		}
		for _, group := range [][]node.Member{d.Group, d.Before} {
			others := slices.DeleteFunc(slices.Clone(group), func(m node.Member) bool { return !remains(m) })
			if slices.ContainsFunc(group, self.Is) && !isMajority(group, others) && !r.outdated(d, surviving) {
				return false
			}
		}
	}
	return true
}

// awaitsRefill reports whether promise d shows that replica m was rolled back, and does not count toward a quorum yet.
// promises holds the promises of each host.
func awaitsRefill(m node.Member, d node.Promise, promises [][]node.Promise) bool {
	unfilled := []ring.Arc{d.Arc} // an old image may have no promise at all for these keys
	for _, own := range promises[hostOf(m)] {
		if !d.Synced.Newer(own.Filled) {
			unfilled = arcset.Without(unfilled, own.Arc)
		}
	}
	return slices.ContainsFunc(d.SyncedMembers, m.Is) && len(unfilled) > 0
}

// allPromises returns the promises on the disk of each host.
func (r *runner) allPromises() [][]node.Promise {
	promises := make([][]node.Promise, len(r.hosts))
	for i := range r.hosts {
		promises[i], _ = r.w.Host(i).Store().Deeds() // a store in memory never fails
	}
	return promises
}

// rollingPoll is how often a rolling restart asks whether it may continue.
const rollingPoll = 100 * time.Millisecond

// rollingRestart restarts servers in turn until the fault ends, as docs/maintenance.md describes.
func (r *runner) rollingRestart(f injection) func() {
	if !f.selects() {
		f.hosts = slices.Clone(r.w.Hosts())
	}
	over := len(f.hosts) == 0
	r.w.Go(func() {
		var forgiven []node.Member
		// Bound: the end of the fault.
		for turn := 0; !over; turn++ {
			h := f.hosts[turn%len(f.hosts)]
			was := memberOf(h)
			if !r.stopGracefully(h) {
				r.w.Sleep(rollingPoll)
				continue
			}
			if f.Return == ReturnEmpty {
				r.returnEmpty(h, forgiven, f.emptied)
			} else {
				r.join(h, "restart")
			}
			for r.w.Sleep(rollingPoll); !over && !r.inSync(h); {
				r.w.Sleep(rollingPoll)
			}
			if !was.Is(memberOf(h)) {
				forgiven = append(forgiven, was)
			}
		}
	})
	return func() { over = true }
}

// stopGracefully stops a member as SIGTERM does. It reports false if the host is no member, or has crashed meanwhile.
func (r *runner) stopGracefully(h *Host) bool {
	before := r.hosts[h.Number()]
	if before.phase != phaseMember {
		return false
	}
	_ = h.Call(func() {
		ctx, cancel := r.w.withTimeout(context.Background(), 5*time.Second)
		defer cancel()
		_ = h.process.StepAside(ctx) // chordd also stops if no other server takes over
	})
	if now := r.hosts[h.Number()]; now.epoch != before.epoch || now.phase != phaseMember {
		return false
	}
	r.forget(h)
	h.Kill()
	r.ended(h, true)
	r.traceMember(h, TraceCrash) // unlike a leave, a stop hands over no data
	r.event("stop", h.Number(), "")
	return true
}

// inSync reports whether a server signals that the next server may be stopped.
func (r *runner) inSync(h *Host) bool {
	var err error
	ended := h.Call(func() { err = h.process.CheckReplicas(context.Background()) })
	return ended == nil && err == nil
}

// diskSnapshot is a copy of a host's disk.
type diskSnapshot struct {
	of    node.Member
	mem   *store.Memory
	known []string
	clock time.Time

	corruption corruption
}

func (h *Host) snapshot() *diskSnapshot {
	s := &diskSnapshot{of: memberOf(h), mem: newMemory(), known: h.trait().known, clock: h.noted(), corruption: h.trait().corruption.clone()}
	promises, _ := h.Store().Deeds() // a store in memory never fails
	_ = s.mem.SetBirth(s.of.Birth)
	_ = s.mem.SetDeeds(nil, promises)
	for _, e := range h.list(ring.FullArc()) {
		record, _, _ := h.mem.GetAt(e.Place, e.Key)
		_, _ = s.mem.Apply([]node.Record{record})
	}
	return s
}

// list returns the entries of the host's disk in a key range.
func (h *Host) list(arc ring.Arc) []node.Entry {
	entries, _ := h.Store().List(arc, node.Cursor{}, int(h.Store().Stats().Records)+1) // a store in memory never fails
	return entries
}

// rollBack takes snapshots of disks. When the fault ends, the servers crash and restart from their snapshots. Servers
// that the fault names do so even if the guarantees do not cover it.
func (r *runner) rollBack(f injection) func() {
	snapshots := make([]*diskSnapshot, len(f.hosts))
	for i, h := range f.hosts {
		snapshots[i] = h.snapshot()
	}
	return func() {
		for i, h := range f.hosts {
			s := snapshots[i]
			if r.hosts[h.Number()].phase != phaseMember || !s.of.Is(memberOf(h)) || len(f.Nodes) == 0 && !r.bearsRollback(h, s) {
				continue
			}
			f.hit()
			r.crash(h, true)
			t := h.trait()
			h.mem, t.known, t.named, t.clock, t.tail = s.mem, s.known, nil, s.clock, nil
			t.corruption = s.corruption
			r.checker.rolledBack(h)
			r.event("disk-rolled-back", h.Number(), "")
			r.join(h, "restart")
		}
	}
}

// bearsRollback reports whether the guarantees cover a rollback of the host's disk to a snapshot.
func (r *runner) bearsRollback(h *Host, s *diskSnapshot) bool {
	promises := r.allPromises()
	old, _ := s.mem.Deeds() // a store in memory never fails
	if !r.dispensable(h, nil) || slices.ContainsFunc(old, func(d node.Promise) bool { return r.revives(h, d, promises) }) {
		return false
	}
	for _, d := range promises[h.Number()] {
		replicas := slices.Concat(d.Group, d.Before)
		if !slices.ContainsFunc(replicas, s.of.Is) {
			continue
		}
		for _, m := range replicas {
			other := r.w.Host(hostOf(m))
			theirs := overlapping(promises[hostOf(m)], d.Arc)
			if other != h && !(m.Is(memberOf(other)) && (purgedSince(theirs, d, s.of, old) || hasAll(other, theirs, h, d))) {
				return false
			}
		}
	}
	return true
}

// revives reports whether a majority of a former replica set would be outdated if the host returned to the promise d.
// The other outdated replicas have missed the end of that set.
func (r *runner) revives(h *Host, d node.Promise, promises [][]node.Promise) bool {
	newer := func(e node.Promise) bool { return e.Settled.Newer(d.Settled) }
	if !slices.ContainsFunc(overlapping(slices.Concat(promises...), d.Arc), newer) {
		return false
	}
	unaware := slices.DeleteFunc(slices.Clone(d.Group), func(m node.Member) bool {
		return hostOf(m) != h.Number() && !slices.ContainsFunc(overlapping(promises[hostOf(m)], d.Arc), func(e node.Promise) bool { return !newer(e) })
	})
	return slices.ContainsFunc(d.Group, memberOf(h).Is) && isMajority(d.Group, unaware)
}

// purgedSince reports whether another replica's promises for the key range of d record a purge of tombstones that
// replica m took part in, and that is newer than the promises in m's snapshot.
func purgedSince(theirs []node.Promise, d node.Promise, m node.Member, snapshot []node.Promise) bool {
	return len(theirs) > 0 && !slices.ContainsFunc(theirs, func(e node.Promise) bool {
		recent := func(old node.Promise) bool { return !e.Synced.Newer(old.Filled) }
		return e.Settled != d.Settled || !slices.ContainsFunc(e.SyncedMembers, m.Is) || slices.ContainsFunc(overlapping(snapshot, d.Arc), recent)
	})
}

// hasAll reports whether another replica has synced the promise d of host h, and all of h's records in its key range.
func hasAll(other *Host, theirs []node.Promise, h *Host, d node.Promise) bool {
	differs := func(e node.Promise) bool { return e.Promised != d.Promised || e.Filled != d.Promised || !e.Over() }
	if other.trimTail(); len(other.traits.tail) > 0 || len(theirs) == 0 || slices.ContainsFunc(theirs, differs) {
		return false
	}
	return !slices.ContainsFunc(h.list(d.Arc), func(e node.Entry) bool {
		v, _ := other.Store().VersionAt(e.Place, e.Key) // a store in memory never fails
		return e.Version.Newer(v)
	})
}

func overlapping(promises []node.Promise, arc ring.Arc) []node.Promise {
	return slices.DeleteFunc(slices.Clone(promises), func(d node.Promise) bool { return len(d.Arc.Overlap(arc)) == 0 })
}

// rolledBack tells the checker that a stopped host has lost its latest writes and promises. c may be nil.
func (c *Checker) rolledBack(h *Host) {
	if c == nil {
		return
	}
	c.scan()
	c.hosts[h.Number()].servedBallots = servedBallots{}
	c.promisesChanged(h)
	c.copiesLost(1)
	for _, k := range c.sorted {
		if c.keeps(h.Number(), k.id) && k.acked.version.Newer(c.synced(h.Number(), k.key)) {
			k.rolledBack = k.acked.version
		}
	}
}
