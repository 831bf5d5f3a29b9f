package keycache

import (
	"encoding/binary"
)

func entrySize(entry []byte) int { return int(binary.LittleEndian.Uint16(entry[4:])) }

// entrySizeFor returns the size of an entry whose data has the given length.
func entrySizeFor(length int) int { return (entryHeader + length + entryAlign - 1) &^ (entryAlign - 1) }

// append adds an entry for a slot to the log, evicting the oldest entries, and returns its offset.
func (s *shard) append(slot, size int) (offset int) {
	if s.next+size > len(s.records) {
		s.growLog()
	}
	if s.next+size > len(s.records) {
		s.evictBefore(s.end)
		s.end = s.next
		s.next, s.oldest = 0, 0
	}
	offset = s.next
	s.next += size
	s.evictBefore(min(s.next, s.end))
	binary.LittleEndian.PutUint32(s.records[offset:], uint32(slot))
	binary.LittleEndian.PutUint16(s.records[offset+4:], uint16(size))
	return offset
}

// evictBefore evicts the entries of the previous pass that start before an offset. Their keys keep their versions.
func (s *shard) evictBefore(offset int) {
	for ; s.oldest < offset; s.oldest += entrySize(s.records[s.oldest:]) {
		slot := binary.LittleEndian.Uint32(s.records[s.oldest:])
		if slot/bucketSlots >= s.size.Load() { // the index has shrunk
			continue
		}
		// Clear the slot only if it still refers to this entry. It may have moved to another entry, or to another key.
		if state := &s.bucket(int(slot / bucketSlots)).states[slot%bucketSlots]; *state&slotEntry == entryAt(s.oldest) {
			s.unlink(state)
		}
	}
}

// logFrom returns the log from the entry of a slot on. The slot must have an entry.
func (s *shard) logFrom(state slotState) []byte {
	return s.records[int(state&slotEntry-1)*entryAlign:]
}

// unlink separates a slot from its entry, if it has one.
func (s *shard) unlink(state *slotState) {
	if *state&slotEntry != 0 {
		s.live -= entrySizeFor(int(binary.LittleEndian.Uint16(s.logFrom(*state)[6:])))
		*state &^= slotEntry
	}
}
