package stream

import "slices"

// UnknownCount is the value of [Position.EntriesRead] if a group does not know how many entries precede its position.
const UnknownCount = -1

// Position says how far a consumer group has read.
type Position struct {
	LastDelivered ID
	EntriesRead   int64 // how many entries were ever added up to LastDelivered, or UnknownCount
}

func (p Position) encode() []byte {
	return appendNumbers(appendIDs(nil, p.LastDelivered), p.EntriesRead)
}

// Group is a consumer group of an open stream.
type Group struct {
	Name     []byte
	Position // read-only

	s *Stream
}

func groupKey(name []byte) []byte { return append([]byte{groupKind}, name...) }

func (s *Stream) decodeGroup(name, value []byte) *Group {
	d := decoder{rest: value}
	return &Group{Name: name, Position: Position{d.id(), d.number()}, s: s}
}

// Group returns the group with that name, or nil.
func (s *Stream) Group(name []byte) *Group {
	value, ok := s.c.Record(groupKey(name))
	if !ok {
		return nil
	}
	return s.decodeGroup(name, value)
}

// Groups returns all groups, sorted by name.
func (s *Stream) Groups() (groups []*Group) {
	for record := range slices.Chunk(s.c.Slice(s.section(groupKey(nil))), 2) {
		groups = append(groups, s.decodeGroup(record[0][min(1, len(record[0])):], record[1]))
	}
	return groups
}

// GroupCount returns the number of groups.
func (s *Stream) GroupCount() int { return s.count(groupKey(nil)) }

// CreateGroup adds a group, whose name must be new.
func (s *Stream) CreateGroup(name []byte, at Position) *Group {
	g := &Group{Name: name, s: s}
	g.Move(at)
	return g
}

// Move sets the group's position.
func (g *Group) Move(to Position) {
	g.Position = to
	g.s.c.SetRecord(groupKey(g.Name), to.encode())
}

// Destroy removes the group with its consumers and pending entries.
func (g *Group) Destroy() {
	for _, kind := range []byte{consumerKind, pendingKind, ownedKind} {
		g.s.cut(g.s.section(prefix(kind, g.Name)))
	}
	g.s.c.DeleteRecord(groupKey(g.Name))
}

// Advance moves the group past entries that it has read, which must directly follow its position.
func (g *Group) Advance(read Entries) {
	p := g.Position
	for i := range read.Len() {
		if p.LastDelivered = read.ID(i); p.EntriesRead != UnknownCount && !g.s.hasGapFrom(p.LastDelivered) {
			p.EntriesRead++
		} else if g.s.Added > 0 {
			p.EntriesRead = g.s.addedUpTo(p.LastDelivered)
		}
	}
	g.Move(p)
}

// Lag returns how many entries the group has yet to read. It reports false if deletions make that unknown.
func (g *Group) Lag() (int64, bool) {
	s, read := g.s, g.EntriesRead
	if s.Added == 0 {
		return 0, true
	}
	if read == UnknownCount || s.hasGapFrom(g.LastDelivered) {
		read = s.addedUpTo(g.LastDelivered)
	}
	return s.Added - read, read != UnknownCount
}

// hasGapFrom reports whether an entry with at least that ID may have been deleted from the middle of the stream.
func (s *Stream) hasGapFrom(id ID) bool {
	return s.Length > 0 && !s.MaxDeleted.IsZero() && !s.MaxDeleted.Less(s.First) && !s.MaxDeleted.Less(id)
}

// addedUpTo returns how many entries were ever added with IDs up to id, or UnknownCount. The counters determine that
// only at the two ends of the stream.
func (s *Stream) addedUpTo(id ID) int64 {
	removed, gapless := s.Added-int64(s.Length), s.MaxDeleted.IsZero() || s.MaxDeleted.Less(s.First)
	switch {
	case s.Added == 0, id == s.Last, s.Length == 0 && id.Less(s.Last):
		return s.Added
	case s.Last.Less(id), !gapless, s.First.Less(id):
		return UnknownCount
	case id == s.First:
		return removed + 1
	}
	return removed
}

// Consumer is a member of a group.
type Consumer struct {
	Name []byte
	Seen int64 // when it last read or claimed, in Unix milliseconds
}

func consumerKey(group, name []byte) []byte { return append(prefix(consumerKind, group), name...) }

// Consumer returns the consumer with that name.
func (g *Group) Consumer(name []byte) (Consumer, bool) {
	value, ok := g.s.c.Record(consumerKey(g.Name, name))
	d := decoder{rest: value}
	return Consumer{name, d.number()}, ok
}

// Consumers returns the group's consumers, sorted by name.
func (g *Group) Consumers() (consumers []Consumer) {
	start := prefix(consumerKind, g.Name)
	for record := range slices.Chunk(g.s.c.Slice(g.s.section(start)), 2) {
		d := decoder{rest: record[1]}
		consumers = append(consumers, Consumer{record[0][min(len(start), len(record[0])):], d.number()})
	}
	return consumers
}

// ConsumerCount returns the number of consumers.
func (g *Group) ConsumerCount() int { return g.s.count(prefix(consumerKind, g.Name)) }

// SetConsumer adds or updates a consumer, and reports whether that is a change.
func (g *Group) SetConsumer(c Consumer) bool {
	if old, ok := g.Consumer(c.Name); ok && old.Seen == c.Seen {
		return false
	}
	g.s.c.SetRecord(consumerKey(g.Name, c.Name), appendNumbers(nil, c.Seen))
	return true
}

// DeleteConsumer removes a consumer and its pending entries, and returns the number of those.
func (g *Group) DeleteConsumer(name []byte) int {
	g.s.c.DeleteRecord(consumerKey(g.Name, name))
	owned, all := prefix(ownedKind, g.Name, name), prefix(pendingKind, g.Name)
	return g.s.c.DeleteLinked(owned, after(owned), func(key []byte) []byte { return keyOf(all, idOf(key)) })
}
