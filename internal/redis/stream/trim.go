package stream

import "cmp"

// The limits of a node are the defaults of stream-node-max-entries and stream-node-max-bytes in Redis.
const (
	NodeEntries = 100
	NodeBytes   = 4096
)

// MaxNodeEntries is the highest value of [Stream.NodeEntries].
const MaxNodeEntries = 10_000

// EntriesPerNode returns the number of entries at which a node is full.
func (s *Stream) EntriesPerNode() int { return cmp.Or(s.NodeEntries, NodeEntries) }

// segment describes a node. Only the tail of a stream needs the fields added and bytes.
type segment struct {
	last    ID  // the last ID that was added, even if that entry has been deleted
	entries int // that still exist
	added   int
	bytes   int // an estimate of the node's size in Redis
}

// full reports whether the entry must start a new node.
func (n *segment) full(e Entry, limit int) bool {
	size := n.bytes
	for _, text := range e.Fields {
		size += len(text)
	}
	return n.added >= limit || n.added > 0 && size >= NodeBytes
}

// add counts an entry. Redis stores the field names once for each node, provided that the entries have the same ones.
func (n *segment) add(e Entry) {
	const nodeHeader, entryHeader, textHeader = 15, 8, 2
	if n.added == 0 {
		n.bytes = nodeHeader
	}
	n.bytes += entryHeader
	for i, text := range e.Fields {
		if i%2 == 1 || n.added == 0 {
			n.bytes += textHeader + len(text)
		}
	}
	n.last, n.entries, n.added = e.ID, n.entries+1, n.added+1
}

func decodeNode(key, value []byte) segment {
	d := decoder{rest: value}
	return segment{last: idOf(key), entries: int(d.number())}
}

// Nodes returns the number of nodes.
func (s *Stream) Nodes() int { return s.count(nodePrefix) + min(s.tail.added, 1) }

// nodeFrom returns the first full node whose last ID is at least id.
func (s *Stream) nodeFrom(id ID) (n segment, ok bool) {
	at := s.c.Seek(keyOf(nodePrefix, id))
	record := s.c.Slice(at, min(at+1, s.end()))
	if len(record) == 0 || len(record[0]) == 0 || record[0][0] != nodeKind {
		return n, false
	}
	return decodeNode(record[0], record[1]), true
}

// leaveNode takes a deleted entry out of its node, and drops a node that becomes empty.
func (s *Stream) leaveNode(id ID) {
	switch n, full := s.nodeFrom(id); {
	case full && n.entries > 1:
		s.c.AmendRecord(keyOf(nodePrefix, n.last), appendNumbers(nil, int64(n.entries-1)))
	case full:
		s.c.DeleteRecord(keyOf(nodePrefix, n.last))
	case s.tail.entries > 1:
		s.tail.entries--
	default:
		s.tail = segment{}
	}
}

// reopenNodes prepares for new entries directly after last, by merging the nodes that end later into the tail.
func (s *Stream) reopenNodes(last ID) {
	next, _ := last.Next()
	for n, ok := s.nodeFrom(next); ok && s.c.Err() == nil; n, ok = s.nodeFrom(next) {
		before := s.c.Len()
		if s.c.DeleteRecord(keyOf(nodePrefix, n.last)); s.c.Len() == before {
			break // the record is malformed
		}
		s.tail = segment{last: last, entries: s.tail.entries + n.entries, added: MaxNodeEntries}
	}
	if s.tail.entries == 0 {
		s.tail = segment{}
	} else if last.Less(s.tail.last) {
		s.tail.last = last
	}
}

// Trim says which of the oldest entries to remove.
type Trim struct {
	ByID   bool
	MinID  ID    // if ByID is set, entries with lower IDs are removed
	MaxLen int64 // otherwise this many entries remain

	Approximate bool  // only whole nodes are removed
	Limit       int64 // the most entries to remove; 0 means no limit
}

// Trim removes old entries, and returns how many. It does not read the pages between the ends of the removed range.
func (s *Stream) Trim(t Trim) int {
	if s.Length == 0 || t.ByID && !s.First.Less(t.MinID) || !t.ByID && int64(s.Length) <= t.MaxLen {
		return 0
	}
	start, removed, nodes := s.end()-s.Length, 0, 0
	excess := s.Length - int(t.MaxLen)
	if t.ByID && !t.Approximate {
		from, _ := s.span(t.MinID, MaxID)
		excess = from - start
	}
	// take counts a node as removed, unless some of it must stay.
	take := func(n segment) bool {
		if t.ByID && !n.last.Less(t.MinID) || !t.ByID && removed+n.entries > excess ||
			t.Limit > 0 && int64(removed+n.entries) > t.Limit {
			return false
		}
		removed += n.entries
		return true
	}
	var partial *segment // the first full node that stays
	first := s.c.Seek(nodePrefix)
	visit := func(key, value []byte) bool {
		if n := decodeNode(key, value); take(n) {
			nodes++
		} else {
			partial = &n
		}
		return partial == nil
	}
	// Records reads several pages ahead, which most commands on a capped stream would waste: the oldest node stays.
	if oldest := s.c.Slice(first, min(first+1, start)); len(oldest) == 2 && visit(oldest[0], oldest[1]) {
		s.c.Records(first+1, start, visit)
	}
	tailTaken := partial == nil && take(s.tail)
	rest := 0 // the entries to remove from the first node that stays
	if !t.Approximate {
		rest = max(excess-removed, 0)
	}
	if removed = min(removed+rest, s.Length); removed <= 0 {
		return 0
	}
	s.cut(start, start+removed)
	s.cut(first, first+nodes)
	switch {
	case tailTaken:
		s.tail = segment{}
	case partial == nil:
		s.tail.entries -= rest
	case rest > 0:
		s.c.AmendRecord(keyOf(nodePrefix, partial.last), appendNumbers(nil, int64(partial.entries-rest)))
	}
	s.removed(removed, true)
	return removed
}
