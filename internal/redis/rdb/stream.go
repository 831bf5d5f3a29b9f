package rdb

import (
	"cmp"
	"encoding/binary"
	"slices"
)

// ID identifies a stream entry.
type ID struct{ Ms, Seq uint64 }

func (a ID) compare(b ID) int { return cmp.Or(cmp.Compare(a.Ms, b.Ms), cmp.Compare(a.Seq, b.Seq)) }

// StreamState is everything about a stream except its entries.
type StreamState struct {
	Length     uint64
	Last       ID // the highest ID that was ever added
	MaxDeleted ID
	Added      uint64 // entries that were ever added
	Groups     []Group
	Producers  int // idempotent producers (XADD IDMP), whose state is skipped
}

// Group is a consumer group.
type Group struct {
	Name      []byte
	Last      ID    // the last entry that was delivered
	Read      int64 // entries that were delivered; -1 if unknown
	Consumers []Consumer
	Pending   []Pending // in ID order
}

// Consumer is a member of a group. Its times are in Unix milliseconds.
type Consumer struct {
	Name   []byte
	Seen   int64
	Active int64 // -1 if the consumer has never received an entry
}

// Pending is an entry that was delivered but not acknowledged.
type Pending struct {
	ID         ID
	Consumer   int   // an index into Group.Consumers, or Released
	Delivered  int64 // Unix milliseconds
	Deliveries uint64
}

// Released is the consumer of a pending entry that was given back with XNACK.
const Released = -1

const unassigned = -2

// Revisions of the stream encoding. Each adds to the one before.
const (
	streamOfRedis5       = iota
	streamWithCounters   // Redis 7.0
	streamWithActiveTime // Redis 7.2
	streamWithProducers  // Redis 8.6
	streamWithReleased   // Redis 8.8
)

// What the meter is charged for the parts of a stream, besides their strings. It includes the spare room of their lists.
const (
	stringBytes = 48  // a field name or value
	stateBytes  = 192 // a group, a consumer or a pending entry
)

func (r *Reader) stream(revision int) {
	var entries uint64
	var top ID
	r.repeat(func() {
		r.streamNode(func(id ID, fields [][]byte) {
			if id.compare(top) <= 0 {
				r.corrupt("the entries of a stream are out of order")
			}
			if entries, top = entries+1, id; r.visiting(fields...) {
				r.visitor.Entry(id, fields)
			}
		})
	})
	s := &StreamState{Length: r.length(), Last: r.id()}
	if s.Added = s.Length; revision >= streamWithCounters {
		r.id() // of the first entry
		s.MaxDeleted, s.Added = r.id(), r.length()
	}
	if !r.tooLong && entries != s.Length || top.compare(s.Last) > 0 {
		r.corrupt("the length or last ID of a stream does not match its entries")
	}
	room := r.limit + maxPacked
	r.repeat(func() { s.Groups = append(s.Groups, r.group(revision, &room)) })
	if revision >= streamWithProducers {
		s.Producers = r.skipProducers()
	}
	if r.visiting() {
		r.visitor.Stream(s)
	}
}

func (r *Reader) id() ID { return ID{r.length(), r.length()} }

const rawIDBytes = 16

func parseID(b []byte) ID { return ID{binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:])} }

func (r *Reader) rawID() ID { return parseID(r.fill(make([]byte, rawIDBytes))) }

// Flags of a stream entry.
const (
	entryDeleted = 1 << iota
	entrySameFields
)

// streamNode reads a run of entries. The run starts with a base ID and a list of field names. Each entry's ID is
// relative to the base, and an entry with exactly those field names omits them.
func (r *Reader) streamNode(visit func(ID, [][]byte)) {
	key := r.string(rawIDBytes)
	if len(key) != rawIDBytes {
		r.corrupt("invalid stream ID")
		return
	}
	base := parseID(key)
	r.eachPacked(listpack, func(p *packed) {
		live, _ := p.integer(), p.integer()
		names := r.streamStrings(p.integer(), func(int64) []byte { return p.string() })
		p.check(p.integer() == 0)
		for p.more() {
			flags := p.integer()
			id := ID{base.Ms + uint64(p.integer()), base.Seq + uint64(p.integer())}
			var fields streamStrings
			if flags&entrySameFields != 0 {
				fields = r.streamStrings(2*names.count, func(i int64) []byte {
					if i%2 == 1 {
						return p.string()
					}
					return names.at(i / 2)
				})
				fields.tooLong = fields.tooLong || names.tooLong
			} else {
				fields = r.streamStrings(2*p.integer(), func(int64) []byte { return p.string() })
			}
			p.integer() // the number of items in the entry, for reading backward
			if flags&entryDeleted == 0 && p.check(fields.count > 0) {
				live--
				r.tooLong = r.tooLong || fields.tooLong
				visit(id, fields.all)
			}
		}
		p.check(live == 0)
	})
}

// streamStrings are the field names of a run of entries, or the names and values of one entry.
type streamStrings struct {
	all     [][]byte // nil if tooLong
	count   int64
	tooLong bool
}

// streamStrings collects count strings. It keeps none if they exceed the limit together, because an entry is stored as
// one value, and a few compressed bytes can expand to millions of strings.
func (r *Reader) streamStrings(count int64, next func(i int64) []byte) streamStrings {
	s := streamStrings{count: count, all: make([][]byte, 0, min(max(count, 0), 32))}
	for i, size := int64(0), 0; i < count && r.err == nil; i++ {
		r.charge(stringBytes)
		text := next(i)
		if size += len(text) + 1; s.tooLong || size > r.limit {
			s.all, s.tooLong = nil, true
		} else {
			s.all = append(s.all, text)
		}
	}
	return s
}

// at returns string i, or nil if it was not kept.
func (s *streamStrings) at(i int64) []byte {
	if i >= int64(len(s.all)) {
		return nil
	}
	return s.all[i]
}

// name reads the name of a group or consumer, and deducts its size from room. A stream's names stay in memory together,
// and each can be 88 times as long as its compressed form, so the stream is too long once they exceed the room.
func (r *Reader) name(room *int) []byte {
	b := r.string(min(r.limit, *room))
	*room, r.tooLong = max(*room-len(b), 0), r.tooLong || b == nil
	return b
}

func (r *Reader) group(revision int, room *int) Group {
	r.charge(stateBytes)
	g := Group{Name: r.name(room), Last: r.id(), Read: -1}
	if revision >= streamWithCounters {
		g.Read = int64(r.length())
	}
	r.repeat(func() {
		r.charge(stateBytes)
		p := Pending{ID: r.rawID(), Consumer: unassigned, Delivered: r.integer(8), Deliveries: r.length()}
		if n := len(g.Pending); n > 0 && p.ID.compare(g.Pending[n-1].ID) <= 0 {
			r.corrupt("the pending entries of a consumer group are out of order")
		}
		g.Pending = append(g.Pending, p)
	})
	r.repeat(func() {
		r.charge(stateBytes)
		c := Consumer{Name: r.name(room), Seen: r.integer(8)}
		if c.Active = c.Seen; revision >= streamWithActiveTime {
			c.Active = r.integer(8)
		}
		r.assign(g.Pending, len(g.Consumers))
		g.Consumers = append(g.Consumers, c)
	})
	if revision >= streamWithReleased {
		r.assign(g.Pending, Released)
	}
	if slices.ContainsFunc(g.Pending, func(p Pending) bool { return p.Consumer == unassigned }) {
		r.corrupt("a pending entry has no consumer")
	}
	return g
}

// assign reads the IDs of a consumer's pending entries.
func (r *Reader) assign(pending []Pending, consumer int) {
	r.repeat(func() {
		i, found := slices.BinarySearchFunc(pending, r.rawID(), func(p Pending, id ID) int { return p.ID.compare(id) })
		if !found || pending[i].Consumer != unassigned {
			r.corrupt("a consumer's pending entry does not match its group")
			return
		}
		pending[i].Consumer = consumer
	})
}

// skipProducers passes over the state that deduplicates XADD IDMP, and returns the number of producers.
func (r *Reader) skipProducers() (n int) {
	r.skipLengths(2) // settings
	r.repeat(func() {
		n++
		r.skipString()
		r.repeat(func() {
			r.skipString()
			r.id()
		})
	})
	r.skipLengths(2) // statistics
	return n
}
