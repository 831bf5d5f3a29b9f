package rdb

import (
	"bytes"
	"encoding/binary"
	"slices"
)

// Limits of a stream node, as in a server with default settings.
const (
	maxNodeEntries = 100
	maxNodeBytes   = 4096
)

// streamEncoder is the state of an [Encoder] for a stream. See Reader.streamNode for the layout of a node.
type streamEncoder struct {
	length     uint64
	first, top ID

	// The node that is being filled.
	base    ID
	names   [][]byte // of its first entry
	entries int
	body    listpackBuilder
}

// Entry appends an entry, with alternating field names and values, to a stream. IDs must increase.
func (e *Encoder) Entry(id ID, fields [][]byte) {
	s := &e.stream
	size := len(s.body.items)
	for _, text := range fields {
		size += len(text)
	}
	if s.entries == maxNodeEntries || size >= maxNodeBytes {
		e.endNode()
	}
	if s.entries == 0 {
		s.base, s.names, s.body = id, s.names[:0], listpackBuilder{variant: e.Listpacks, items: s.body.items[:0]}
		for field := range slices.Chunk(fields, 2) {
			s.names = append(s.names, bytes.Clone(field[0]))
		}
	}
	if s.length == 0 {
		s.first = id
	}
	s.length, s.entries, s.top = s.length+1, s.entries+1, id
	s.appendEntry(id, fields)
}

func (s *streamEncoder) appendEntry(id ID, fields [][]byte) {
	l, before, same := &s.body, s.body.count, s.hasNames(fields)
	if same {
		l.integer(entrySameFields)
	} else {
		l.integer(0)
	}
	l.integer(int64(id.Ms - s.base.Ms))
	l.integer(int64(id.Seq - s.base.Seq))
	if !same {
		l.integer(int64(len(fields) / 2))
	}
	for i, text := range fields {
		if !same || i%2 == 1 {
			l.string(text)
		}
	}
	l.integer(int64(l.count - before))
}

// hasNames reports whether an entry has the same field names as the first entry of the node.
func (s *streamEncoder) hasNames(fields [][]byte) bool {
	if len(fields) != 2*len(s.names) {
		return false
	}
	for i, name := range s.names {
		if !bytes.Equal(fields[2*i], name) {
			return false
		}
	}
	return true
}

// endNode writes the node that is being filled, unless it is empty.
func (e *Encoder) endNode() {
	s := &e.stream
	if s.entries == 0 {
		return
	}
	head := listpackBuilder{variant: e.Listpacks}
	head.integer(int64(s.entries))
	head.integer(0) // deleted entries
	head.integer(int64(len(s.names)))
	for _, name := range s.names {
		head.string(name)
	}
	head.integer(0)
	if (head.ambiguous || s.body.ambiguous) && e.Listpacks == PortableListpacks && e.err == nil {
		e.err = ErrNotPortable
	}
	e.emit(appendListpack(appendRawID(appendLength(e.b, rawIDBytes), s.base), &head, &s.body), 1)
	s.entries = 0
}

// Stream ends a stream. It takes the length from the entries, and raises the counters if they contradict the entries.
// Every pending entry must have a consumer.
func (e *Encoder) Stream(state *StreamState) {
	e.endNode()
	s := &e.stream
	b := appendLength(e.b, s.length)
	for _, id := range []ID{slices.MaxFunc([]ID{state.Last, s.top}, ID.compare), s.first, state.MaxDeleted} {
		b = appendID(b, id)
	}
	b = appendLength(b, max(state.Added, s.length))
	e.emit(appendLength(b, uint64(len(state.Groups))), 0)
	for i := range state.Groups {
		e.group(&state.Groups[i])
	}
}

func (e *Encoder) group(g *Group) {
	b := appendLength(appendID(appendString(e.b, g.Name), g.Last), uint64(g.Read))
	e.emit(appendLength(b, uint64(len(g.Pending))), 0)
	owned := make([][]byte, len(g.Consumers)) // raw IDs
	for _, p := range g.Pending {
		b := binary.LittleEndian.AppendUint64(appendRawID(e.b, p.ID), uint64(p.Delivered))
		e.emit(appendLength(b, p.Deliveries), 0)
		owned[p.Consumer] = appendRawID(owned[p.Consumer], p.ID)
	}
	e.emit(appendLength(e.b, uint64(len(g.Consumers))), 0)
	for i, c := range g.Consumers {
		b := binary.LittleEndian.AppendUint64(appendString(e.b, c.Name), uint64(c.Seen))
		e.emit(append(appendLength(b, uint64(len(owned[i])/rawIDBytes)), owned[i]...), 0)
	}
}

func appendID(b []byte, id ID) []byte { return appendLength(appendLength(b, id.Ms), id.Seq) }

func appendRawID(b []byte, id ID) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, id.Ms), id.Seq)
}
