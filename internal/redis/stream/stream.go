package stream

import (
	"slices"

	"github.com/chordkv/chord/internal/redis/collection"
)

// Stream is an open stream. Its methods change the collection at once. If the collection fails to read a page, their
// results are meaningless; see [collection.Collection.Err].
type Stream struct {
	Counters // read-only

	NodeEntries int // limits the node that [Stream.Add] fills; 0 means the constant NodeEntries

	c    *collection.Collection
	tail segment // receives new entries
}

// Counters describes a stream as a whole.
type Counters struct {
	Length     int
	First      ID    // of the oldest entry; zero if there is none
	Last       ID    // new entries must have greater IDs
	MaxDeleted ID    // the greatest ID that [Stream.Delete] has removed
	Added      int64 // how many entries were ever added
}

// Open returns the stream in a collection of type node.Stream. An empty collection yields a new stream, which is stored
// by its first change or by [Stream.Create]. Open reports false if the collection is not a stream or cannot be read.
func Open(c *collection.Collection) (*Stream, bool) {
	s, ok := openTrailer(c)
	return s, ok && (c.Len() == 0 || s.Length >= 0 && s.Length < c.Len())
}

func openTrailer(c *collection.Collection) (*Stream, bool) {
	s, n := &Stream{c: c}, c.Len()
	if n == 0 {
		return s, true
	}
	last := c.Slice(n-1, n)
	if len(last) != 2 || len(last[0]) != len(entryPrefix)+idBytes+1 || last[0][0] != entryKind {
		return nil, false
	}
	d := decoder{rest: last[1]}
	s.Last, s.First, s.MaxDeleted, s.tail.last = idOf(last[0][:len(last[0])-1]), d.id(), d.id(), d.id()
	s.Length, s.Added = int(d.number()), d.number()
	s.tail.entries, s.tail.added, s.tail.bytes = int(d.number()), int(d.number()), int(d.number())
	return s, !d.bad
}

// trailer encodes the last record.
func (s *Stream) trailer() (key, value []byte) {
	value = appendIDs(make([]byte, 0, 48), s.First, s.MaxDeleted, s.tail.last)
	value = appendNumbers(value, int64(s.Length), s.Added, int64(s.tail.entries), int64(s.tail.added), int64(s.tail.bytes))
	return append(keyOf(entryPrefix, s.Last), 0xff), value
}

// Create stores a new stream that has no entries.
func (s *Stream) Create() { s.c.SetRecord(s.trailer()) }

// Entry is an element of a stream.
type Entry struct {
	ID     ID
	Fields [][]byte // alternating names and values
}

// Add appends an entry, whose ID must be greater than s.Last.
func (s *Stream) Add(e Entry) {
	if s.tail.full(e, s.EntriesPerNode()) {
		s.c.SetRecord(keyOf(nodePrefix, s.tail.last), appendNumbers(nil, int64(s.tail.entries)))
		s.tail = segment{}
	}
	s.tail.add(e)
	if s.Length == 0 {
		s.First = e.ID
	}
	s.Length, s.Added, s.Last = s.Length+1, s.Added+1, e.ID
	key, value := s.trailer()
	s.c.ReplaceLast(keyOf(entryPrefix, e.ID), appendTexts(nil, e.Fields), key, value)
}

// end returns the index of the record after the last entry.
func (s *Stream) end() int { return max(s.c.Len()-1, 0) }

// span returns the indexes of the entries with IDs from first to last, inclusive. It avoids reading pages for a bound
// that is outside of the stream.
func (s *Stream) span(first, last ID) (from, to int) {
	from, to = s.end()-s.Length, s.end()
	if s.Length == 0 || last.Less(first) || s.Last.Less(first) || last.Less(s.First) {
		return to, to
	}
	if s.First.Less(first) {
		from = s.c.Seek(keyOf(entryPrefix, first))
	}
	if last.Less(s.Last) {
		to = s.c.Seek(append(keyOf(entryPrefix, last), 0))
	}
	return from, max(from, to)
}

// Range returns at most limit entries with IDs from first to last, inclusive. If reverse is set, it starts with the
// newest one.
func (s *Stream) Range(first, last ID, limit int, reverse bool) Entries {
	from, to := s.span(first, last)
	if n := min(to-from, limit); reverse {
		from = to - n
	} else {
		to = from + n
	}
	return Entries{s.c.Slice(from, to), reverse}
}

// Entries is a sequence of entries that are decoded on demand.
type Entries struct {
	items   [][]byte
	reverse bool
}

// Len returns the number of entries.
func (l Entries) Len() int { return len(l.items) / 2 }

// ID returns the ID of an entry.
func (l Entries) ID(i int) ID { return idOf(l.record(i)[0]) }

// At returns an entry. Its fields reuse the capacity of buf.
func (l Entries) At(i int, buf [][]byte) Entry {
	return Entry{l.ID(i), appendDecoded(buf[:0], l.record(i)[1])}
}

func (l Entries) record(i int) [][]byte {
	if l.reverse {
		i = l.Len() - 1 - i
	}
	return l.items[2*i : 2*i+2]
}

// Entry returns the entry with that ID.
func (s *Stream) Entry(id ID) (Entry, bool) {
	if id.Less(s.First) || s.Length == 0 {
		return Entry{ID: id}, false
	}
	value, ok := s.c.Record(keyOf(entryPrefix, id))
	return Entry{id, appendDecoded(nil, value)}, ok
}

// Prefetch reads the pages of several entries in parallel.
func (s *Stream) Prefetch(ids []ID) { s.prefetch(entryPrefix, ids) }

func (s *Stream) prefetch(prefix []byte, ids []ID) {
	if len(ids) < 2 || !s.c.Large() {
		return
	}
	keys := make([][]byte, len(ids))
	for i, id := range ids {
		keys[i] = keyOf(prefix, id)
	}
	s.c.Prefetch(keys)
}

// Delete removes entries, and returns how many existed. They stay pending in the groups that have read them.
func (s *Stream) Delete(ids []ID) (deleted int) {
	s.Prefetch(ids)
	for _, id := range ids {
		before := s.c.Len()
		if s.c.DeleteRecord(keyOf(entryPrefix, id)); s.c.Len() == before {
			continue
		}
		s.leaveNode(id)
		deleted++
		if s.MaxDeleted.Less(id) {
			s.MaxDeleted = id
		}
	}
	if deleted > 0 {
		s.removed(deleted, slices.Contains(ids, s.First))
	}
	return deleted
}

// removed updates the trailer after n entries have been removed. first says that the oldest entry was one of them.
func (s *Stream) removed(n int, first bool) {
	if s.Length = max(s.Length-n, 0); first {
		s.First = ID{}
		if oldest := s.Range(ID{}, MaxID, 1, false); oldest.Len() > 0 {
			s.First = oldest.ID(0)
		}
	}
	s.c.AmendRecord(s.trailer())
}

// SetCounters sets Last, Added and MaxDeleted. No entry may have an ID greater than last.
func (s *Stream) SetCounters(last ID, added int64, maxDeleted ID) {
	old, _ := s.trailer()
	s.c.DeleteRecord(old)
	if last.Less(s.Last) {
		s.reopenNodes(last)
	}
	s.Last, s.Added, s.MaxDeleted = last, added, maxDeleted
	s.c.SetRecord(s.trailer())
}

// section returns the indexes of the records whose keys have the prefix.
func (s *Stream) section(prefix []byte) (from, to int) {
	from = s.c.Seek(prefix)
	return from, max(from, s.c.Seek(after(prefix)))
}

// count returns the number of records whose keys have the prefix.
func (s *Stream) count(prefix []byte) int {
	from, to := s.section(prefix)
	return to - from
}

// cut removes the records with indexes in [from, to), unless the indexes result from a failed read.
func (s *Stream) cut(from, to int) {
	if s.c.Err() == nil {
		s.c.Cut(from, to)
	}
}
