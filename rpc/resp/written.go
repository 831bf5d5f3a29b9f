package resp

import (
	"bytes"
	"slices"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc/door"
)

// This file records what WAIT must know about the writes of a connection.

// writeFailures holds the reasons for WAIT to reply 0. Failures are temporary, so that one of them does not make WAIT
// useless on a pooled connection.
type writeFailures uint8

const (
	lastWriteFailed writeFailures = 1 << iota // until a write succeeds
	unknownWrite                              // until WAIT has reported it
	offlineWrite                              // for good, because no owner knows whether the write was replayed
)

const maxWrittenSlots = 19

// writtenSlots holds the hash slots of the writes that may not have reached all their replicas. It has a fixed size, and
// stands for the whole ring once it has overflowed. Further writes then cost nothing.
type writtenSlots struct {
	since      int64 // when the first of the writes began, in Unix milliseconds
	slots      [maxWrittenSlots]uint16
	origins    [maxWrittenSlots]uint64 // the census.ReplicaQuery.Origin of each slot
	n          uint8
	everywhere bool
}

func (w *writtenSlots) empty() bool { return w == nil || w.n == 0 && !w.everywhere }

// add records a write of a key, or of any keys if key is nil.
func (w *writtenSlots) add(key []byte, origin uint64) {
	if w.everywhere = w.everywhere || key == nil || collection.MayScatter(key); w.everywhere {
		return
	}
	slot := uint16(ring.Slot(key))
	switch at := slices.Index(w.slots[:w.n], slot); {
	case at >= 0 && w.origins[at] != origin:
		w.origins[at] = 0
	case at >= 0:
	case int(w.n) == len(w.slots):
		w.everywhere = true
	default:
		w.slots[w.n], w.origins[w.n] = slot, origin
		w.n++
	}
}

// arcs returns key ranges that contain all records of the writes, by the origin of those writes.
func (w *writtenSlots) arcs(placement ring.Placement) map[uint64][]ring.Arc {
	if w.everywhere || placement != ring.BySlot {
		return map[uint64][]ring.Arc{0: {ring.FullArc()}}
	}
	arcs := make(map[uint64][]ring.Arc)
	for i, slot := range w.slots[:w.n] {
		arc := ring.Arc{After: beginOf(int(slot)).Prev(), Through: beginOf(int(slot) + 1).Prev()}
		arcs[w.origins[i]] = append(arcs[w.origins[i]], arc)
	}
	return arcs
}

// originOf returns the Version.Origin of the server that has acknowledged a write, or 0. The result of a retry can have
// a version from an earlier owner.
func originOf(r *node.Result) uint64 {
	if !r.Fresh {
		return 0
	}
	return r.Version.Origin
}

// noteWrite records a successful write of a key in the ring, or of any keys if key is nil. It never raises session.acks,
// because WAIT also covers the earlier writes, which may have had other owners. acks is 0 if nothing was written.
func (s *session) noteWrite(acks int, key []byte) { s.noteWriteBy(0, acks, key) }

// noteWriteBy is like noteWrite, and also takes the result of originOf.
func (s *session) noteWriteBy(origin uint64, acks int, key []byte) {
	if acks == 0 {
		return
	}
	s.acks.Add(acks)
	s.failures &^= lastWriteFailed
	if acks == 1 && s.door.worksOffline() {
		s.failures |= offlineWrite
	}
	if s.written == nil {
		s.written = new(writtenSlots)
	}
	if s.written.empty() {
		s.written.since = s.client.active.Load()
	}
	s.written.add(key, origin)
}

// noteResult is noteWrite for a single operation, which a peer may have served offline just before it regained its quorum.
func (s *session) noteResult(r *node.Result, key []byte) {
	s.noteWriteBy(originOf(r), r.Acks, key)
	if r.Offline {
		s.failures |= offlineWrite
	}
}

// programAcks returns how many replicas are known to have all records of a program that has run at the owner of key. A
// reply from a receipt does not count the program's pages, which matters if other key ranges can have them.
func (d *Door) programAcks(r *node.Result, key []byte) int {
	if !r.Fresh && (d.cfg.Ring.Placement() != ring.BySlot || collection.MayScatter(key)) {
		return min(r.Acks, 1)
	}
	return r.Acks
}

// countPages makes a backing add the acknowledgments of the pages that it writes to acks.
func countPages(b *redis.Backing, acks *contract.FewestAcks) {
	ring := b.Ring
	b.Ring = func(ops []node.Op) []node.Answer {
		answers := ring(ops)
		acks.AddPages(ops, answers)
		return answers
	}
}

// noteFailedWrite records a write command that has failed, possibly after it was applied in part.
func (s *session) noteFailedWrite(how door.Failure, reply []byte) {
	s.failures |= lastWriteFailed
	if how == door.Unknown || bytes.HasPrefix(reply, []byte("-UNKNOWN ")) {
		s.failures |= unknownWrite
	}
}
