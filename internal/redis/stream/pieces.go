package stream

import (
	"errors"
	"slices"

	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
)

// Pieces reads a stream that changes faster than it can be read at once. Each piece may come from a later version.
//
// The result is not a snapshot, but it loses no work. A group's position is read before its pending entries, and those
// before the entries. An entry that is never acknowledged is therefore either pending or not yet delivered.
type Pieces struct {
	// Entry receives the entries in order, instead of the result. It may be nil.
	Entry func(Entry)

	items  [][]byte
	cursor []byte
	size   int
}

// Read adds up to count more records of c, and reports whether it has reached the end. If c fails, Read adds nothing.
func (p *Pieces) Read(c *collection.Collection, count int) (done bool) {
	from := min(c.Seek(p.cursor), max(c.Len()-1, 0))
	to := min(from+count, c.Len())
	items := c.Slice(from, to)
	if c.Err() != nil {
		return false
	}
	for i, item := range items {
		if p.size += len(item); i == len(items)-2 {
			p.cursor = append(slices.Clone(item), 0)
		}
	}
	for record := range slices.Chunk(items, 2) {
		p.add(record[0], record[1])
	}
	return to == c.Len()
}

func (p *Pieces) add(key, value []byte) {
	if p.Entry != nil && len(key) == len(entryPrefix)+idBytes && key[0] == entryKind {
		p.Entry(Entry{idOf(key), appendDecoded(nil, value)})
	} else {
		p.items = append(p.items, key, value)
	}
}

// Size returns the bytes that have been read.
func (p *Pieces) Size() int { return p.size }

// Value returns the stream as [Snapshot.Encode] does.
func (p *Pieces) Value() ([]byte, error) {
	all, err := p.Snapshot()
	if err != nil {
		return nil, err
	}
	return all.Encode()
}

// Snapshot returns the stream, after making the pieces agree with each other.
func (p *Pieces) Snapshot() (*Snapshot, error) {
	c := collection.Of(node.Stream, nil, p.items, nil, collection.Sizes{})
	s, ok := openTrailer(c)
	if !ok {
		return nil, errors.New("the value is not a valid stream")
	}
	all := &Snapshot{Last: s.Last, MaxDeleted: s.MaxDeleted}
	entries := Entries{items: c.Slice(min(c.Seek(entryPrefix), s.end()), s.end())}
	for i := range entries.Len() {
		if !s.Last.Less(entries.ID(i)) {
			all.Entries = append(all.Entries, entries.At(i, nil))
		}
	}
	all.Added = max(s.Added, int64(len(all.Entries)))
	for _, g := range s.Groups() {
		group := GroupSnapshot{g.Name, g.Position, g.Consumers(), g.AllPending().Range(ID{}, MaxID, c.Len(), nil)}
		known := make(map[string]bool)
		for _, consumer := range group.Consumers {
			known[string(consumer.Name)] = true
		}
		for _, pending := range group.Pending {
			if !known[string(pending.Consumer)] {
				known[string(pending.Consumer)] = true
				group.Consumers = append(group.Consumers, Consumer{pending.Consumer, pending.Delivered, pending.Delivered})
			}
		}
		all.Groups = append(all.Groups, group)
	}
	return all, nil
}
