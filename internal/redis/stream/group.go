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
		if g.s.countsFrom(p) {
			p.EntriesRead++
		} else {
			p.EntriesRead = g.s.addedUpTo(read.ID(i))
		}
		p.LastDelivered = read.ID(i)
	}
	g.Move(p)
}

// Lag returns how many entries the group has yet to read. It reports false if deletions make that unknown.
func (g *Group) Lag() (int64, bool) {
	s, read := g.s, g.EntriesRead
	switch {
	case s.Added == 0, s.Length == 0:
		return 0, true
	case g.LastDelivered.Less(s.First) && s.MaxDeleted.Less(s.First):
		return int64(s.Length), true
	case !s.countsFrom(g.Position):
		read = s.addedUpTo(g.LastDelivered)
	}
	return s.Added - read, read != UnknownCount
}

// countsFrom reports whether a position's count is known, and no entry after it may have been trimmed or deleted.
func (s *Stream) countsFrom(p Position) bool {
	deletedAhead := !s.MaxDeleted.IsZero() && !s.MaxDeleted.Less(p.LastDelivered)
	return p.EntriesRead != UnknownCount && !p.LastDelivered.Less(s.First) && !deletedAhead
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
	// Seen is when it last tried to read or claim, and Active is when it last got a pending entry, or NeverActive. Both
	// are Unix milliseconds.
	Seen, Active int64
}

// NeverActive is the value of [Consumer.Active] until a consumer gets its first pending entry.
const NeverActive = -1

// encode omits Active if it equals Seen. Earlier releases read and write only the first number.
func (c Consumer) encode() []byte {
	if c.Active == c.Seen {
		return appendNumbers(nil, c.Seen)
	}
	return appendNumbers(nil, c.Seen, c.Active)
}

func decodeConsumer(name, value []byte) Consumer {
	d := decoder{rest: value}
	c := Consumer{Name: name, Seen: d.number()}
	if c.Active = c.Seen; len(d.rest) > 0 {
		c.Active = d.number()
	}
	return c
}

func consumerKey(group, name []byte) []byte { return append(prefix(consumerKind, group), name...) }

// Consumer returns the consumer with that name.
func (g *Group) Consumer(name []byte) (Consumer, bool) {
	value, ok := g.s.c.Record(consumerKey(g.Name, name))
	return decodeConsumer(name, value), ok
}

// Consumers returns the group's consumers, sorted by name.
func (g *Group) Consumers() (consumers []Consumer) {
	start := prefix(consumerKind, g.Name)
	for record := range slices.Chunk(g.s.c.Slice(g.s.section(start)), 2) {
		consumers = append(consumers, decodeConsumer(record[0][min(len(start), len(record[0])):], record[1]))
	}
	return consumers
}

// ConsumerCount returns the number of consumers.
func (g *Group) ConsumerCount() int { return g.s.count(prefix(consumerKind, g.Name)) }

// SetConsumer adds or updates a consumer, and reports whether that is a change.
func (g *Group) SetConsumer(c Consumer) bool {
	if old, ok := g.Consumer(c.Name); ok && old.Seen == c.Seen && old.Active == c.Active {
		return false
	}
	g.s.c.SetRecord(consumerKey(g.Name, c.Name), c.encode())
	return true
}

// DeleteConsumer removes a consumer and its pending entries, and returns the number of those.
func (g *Group) DeleteConsumer(name []byte) int {
	g.s.c.DeleteRecord(consumerKey(g.Name, name))
	owned, all := prefix(ownedKind, g.Name, name), prefix(pendingKind, g.Name)
	return g.s.c.DeleteLinked(owned, after(owned), func(key []byte) []byte { return keyOf(all, idOf(key)) })
}
