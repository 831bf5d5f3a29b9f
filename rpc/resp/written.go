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

// writtenSlots holds the hash slots of the writes that may not have reached all their replicas. It has a fixed size, and
// stands for the whole ring once it has overflowed. Further writes then cost nothing.
type writtenSlots struct {
	since      int64 // when the first of the writes began, in Unix milliseconds
	slots      [19]uint16
	n          uint8
	everywhere bool
}

func (w *writtenSlots) empty() bool { return w == nil || w.n == 0 && !w.everywhere }

// add records a write of a key, or of any keys if key is nil.
func (w *writtenSlots) add(key []byte) {
	if w.everywhere = w.everywhere || key == nil || collection.MayScatter(key); w.everywhere {
		return
	}
	switch slot := uint16(ring.Slot(key)); {
	case slices.Contains(w.slots[:w.n], slot):
	case int(w.n) == len(w.slots):
		w.everywhere = true
	default:
		w.slots[w.n] = slot
		w.n++
	}
}

// arcs returns key ranges that contain all records of the writes.
func (w *writtenSlots) arcs(placement ring.Placement) (arcs []ring.Arc) {
	if w.everywhere || placement != ring.BySlot {
		return []ring.Arc{ring.FullArc()}
	}
	for _, slot := range w.slots[:w.n] {
		arcs = append(arcs, ring.Arc{After: beginOf(int(slot)).Prev(), Through: beginOf(int(slot) + 1).Prev()})
	}
	return arcs
}

// noteWrite records a successful write of a key in the ring, or of any keys if key is nil. It never raises session.acks,
// because WAIT also covers the earlier writes, which may have had other owners. acks is 0 if nothing was written.
func (s *session) noteWrite(acks int, key []byte) {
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
	s.written.add(key)
}

// noteResult is noteWrite for a single operation, which a peer may have served offline just before it regained its quorum.
func (s *session) noteResult(r *node.Result, key []byte) {
	s.noteWrite(r.Acks, key)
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
