package serve

import (
	"math"
	"slices"

	"github.com/chordkv/chord/internal/contract/recycle"
	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// This file chooses the replicas that near reads ask. A wrong choice costs time, but cannot cause a wrong result.

// nearCall is the RPC that a nearBatch sends to one peer.
type nearCall struct {
	to       kv.Member
	distance int
	wants    []kv.Want
	reads    []*nearRead // one for each want
}

// planQuorums returns the calls that give each read just enough votes.
func (b *nearBatch) planQuorums() []nearCall {
	calls := make([]nearCall, 0, 4)
	for i := range b.reads {
		r := &b.reads[i]
		if r.decided {
			continue
		}
		for n := range b.server.readQuorum(&b.ops[r.index], len(r.group)) - r.votes {
			if call, member := b.nearest(&calls, r); call >= 0 {
				b.add(&calls[call], r, member, n == 0 && !r.hasRecord)
			}
		}
	}
	return slices.DeleteFunc(calls, func(c nearCall) bool { return len(c.wants) == 0 })
}

// nearest chooses the best replica that a read has not asked yet. It returns the index of the call to that replica, and
// the replica's index in r.group. best is -1 if every replica has been asked.
func (b *nearBatch) nearest(calls *[]nearCall, r *nearRead) (best, member int) {
	best = -1
	for m := range r.group {
		if r.asked&(1<<m) != 0 {
			continue
		}
		known := len(*calls)
		at := callTo(calls, &r.group[m])
		c := &(*calls)[at]
		if at == known {
			c.distance = b.server.distance(kv.RefOf(c.to))
		}
		if best < 0 || c.preferredTo(&(*calls)[best]) {
			best, member = at, m
		}
	}
	return best, member
}

// preferredTo reports whether a read should join the call c rather than the given call. The nearer replica wins. At
// equal distance the larger call wins, so that the batch needs few messages.
func (c *nearCall) preferredTo(other *nearCall) bool {
	if c.distance != other.distance {
		return c.distance < other.distance
	}
	return len(c.wants) > len(other.wants)
}

// distance ranks a peer by its round-trip time. Suspected peers come last.
func (s *Server) distance(peer ring.Ref) int {
	if s.Suspected(peer) {
		return math.MaxInt
	}
	return min(s.ring.Distance(peer), math.MaxInt-1)
}

// callTo returns the index of the call to a replica. It appends a new call if there is none.
func callTo(calls *[]nearCall, m *kv.Member) int {
	for i := range *calls {
		if to := &(*calls)[i].to; to.Addr == m.Addr && (to.IsZero() || m.IsZero() || to.Is(*m)) {
			return i
		}
	}
	*calls = append(*calls, nearCall{to: *m})
	return len(*calls) - 1
}

// add adds a read to the call to one of its replicas. Unless wantRecord is true, the replica reports only a version.
func (b *nearBatch) add(c *nearCall, r *nearRead, member int, wantRecord bool) {
	if c.wants == nil {
		room := min(len(b.reads), 256) // in a large ring, most calls stay short
		c.wants = recycle.Wants.Get(room)[:0]
		c.reads = make([]*nearRead, 0, room)
	}
	if c.to.IsZero() { // the peer checks its identity if the call names one
		c.to = r.group[member]
	}
	w := kv.Want{Key: b.ops[r.index].Key, Place: r.place, Bare: !wantRecord}
	if r.hasRecord && (r.record.Expires == 0 || mutant.NearExpiryUnasked.On()) {
		// The record never expires, so the peer only has to compare versions. For any other record, the peer must read
		// it and check the expiry by its own clock (mutant.NearExpiryUnasked).
		w.Have = r.record.Version
	}
	r.asked |= 1 << member
	c.wants = append(c.wants, w)
	c.reads = append(c.reads, r)
}

// presumedGroup is a cached form of Overlay.Presumed. The members in its result have addresses, but no server IDs.
func (s *Server) presumedGroup(id ring.ID) []kv.Member {
	owner := s.presumedOwner(id)
	group, ok := s.groups.get(owner.ID, s.Steady())
	if ok && !owner.IsZero() {
		return group
	}
	refs := s.ring.Presumed(id)
	group = make([]kv.Member, len(refs))
	for i, ref := range refs {
		group[i].Addr = ref.Addr
	}
	if len(refs) > 0 && refs[0].ID == owner.ID {
		s.groups.put(owner.ID, group)
	}
	return group
}
