package stream

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
)

// Snapshot is a whole stream in memory, for export and import.
type Snapshot struct {
	Entries    []Entry // in order of their IDs
	Last       ID
	MaxDeleted ID
	Added      int64
	Groups     []GroupSnapshot
}

// GroupSnapshot is a consumer group in a [Snapshot].
type GroupSnapshot struct {
	Name []byte
	Position
	Consumers []Consumer
	Pending   []Pending
}

// Decode returns the stream in value, which is a small collection or the result of [collection.Whole]. The snapshot
// aliases value. Groups, consumers and pending entries are sorted. Decode reports false if value is not such a stream.
func Decode(value []byte) (*Snapshot, bool) {
	c, ok := collection.Open(node.Stream, nil, value, nil, collection.Sizes{})
	if !ok || c.Len() == 0 {
		return nil, false
	}
	s, ok := Open(c)
	if !ok {
		return nil, false
	}
	entries := s.Range(ID{}, MaxID, math.MaxInt, false)
	all := &Snapshot{Entries: make([]Entry, entries.Len()), Last: s.Last, MaxDeleted: s.MaxDeleted, Added: s.Added}
	for i := range all.Entries {
		all.Entries[i] = entries.At(i, nil)
	}
	for _, g := range s.Groups() {
		pending := g.AllPending().Range(ID{}, MaxID, math.MaxInt, nil)
		all.Groups = append(all.Groups, GroupSnapshot{g.Name, g.Position, g.Consumers(), pending})
	}
	return all, true
}

// Encode returns the stream as one value of type node.Stream, which [collection.Spread] splits into pages if necessary.
// Groups, consumers and pending entries may be in any order. Encode rejects a snapshot that is inconsistent.
func (all *Snapshot) Encode() ([]byte, error) {
	var records [][2][]byte
	enc := Encoder{Record: func(key, value []byte) { records = append(records, [2][]byte{key, value}) }}
	for _, e := range all.Entries {
		if err := enc.Add(e); err != nil {
			return nil, err
		}
	}
	if err := enc.Finish(all); err != nil {
		return nil, err
	}
	slices.SortFunc(records, func(a, b [2][]byte) int { return bytes.Compare(a[0], b[0]) })
	items := make([][]byte, 0, 2*len(records))
	for i, r := range records {
		if i > 0 && bytes.Equal(r[0], records[i-1][0]) {
			return nil, errors.New("the stream lists a consumer group, a consumer or a pending entry twice")
		}
		items = append(items, r[0], r[1])
	}
	return collection.Append(nil, items), nil
}

// Encoder turns a stream into the records of a collection, without holding its entries in memory.
type Encoder struct {
	// Record receives the records, which are not sorted.
	Record func(key, value []byte)

	s Stream
}

// Add encodes the next entry.
func (enc *Encoder) Add(e Entry) error {
	s := &enc.s
	switch {
	case !s.tail.last.Less(e.ID):
		return fmt.Errorf("the ID of stream entry %v must be greater than %v", e.ID, s.tail.last)
	case len(e.Fields) == 0 || len(e.Fields)%2 != 0:
		return fmt.Errorf("stream entry %v must have at least one field, and a value for each", e.ID)
	case s.tail.full(e, NodeEntries):
		enc.Record(keyOf(nodePrefix, s.tail.last), appendNumbers(nil, int64(s.tail.entries)))
		s.tail = segment{}
	}
	s.tail.add(e)
	if s.Length++; s.Length == 1 {
		s.First = e.ID
	}
	enc.Record(keyOf(entryPrefix, e.ID), appendTexts(nil, e.Fields))
	return nil
}

// Finish encodes the counters and groups of a snapshot, and ignores its entries.
func (enc *Encoder) Finish(rest *Snapshot) error {
	s := &enc.s
	s.Last, s.MaxDeleted, s.Added = rest.Last, rest.MaxDeleted, rest.Added
	switch {
	case s.Last.Less(s.tail.last):
		return fmt.Errorf("the stream's last ID %v is less than that of entry %v", s.Last, s.tail.last)
	case s.Added < int64(s.Length):
		return fmt.Errorf("the stream has %d entries, but only %d were added", s.Length, s.Added)
	}
	for i := range rest.Groups {
		if err := rest.Groups[i].encode(enc.Record); err != nil {
			return fmt.Errorf("consumer group %q: %w", rest.Groups[i].Name, err)
		}
	}
	enc.Record(s.trailer())
	return nil
}

func (g *GroupSnapshot) encode(add func(key, value []byte)) error {
	if g.EntriesRead < UnknownCount {
		return fmt.Errorf("the number of entries read is %d", g.EntriesRead)
	}
	add(groupKey(g.Name), g.Position.encode())
	known := make(map[string]bool, len(g.Consumers))
	for _, c := range g.Consumers {
		known[string(c.Name)] = true
		add(consumerKey(g.Name, c.Name), c.encode())
	}
	start := prefix(pendingKind, g.Name)
	for i := range g.Pending {
		p := &g.Pending[i]
		if !known[string(p.Consumer)] {
			return fmt.Errorf("pending entry %v belongs to the unknown consumer %q", p.ID, p.Consumer)
		}
		add(keyOf(start, p.ID), p.encode())
		add(ownedKey(g.Name, p), nil)
	}
	return nil
}
