package dump

import (
	"slices"

	"github.com/chordkv/chord/internal/redis/rdb"
	"github.com/chordkv/chord/internal/redis/stream"
)

// StreamOf converts the counters and groups of a stream, for [stream.Encoder.Finish].
func StreamOf(s *rdb.StreamState) *stream.Snapshot {
	rest := &stream.Snapshot{Last: stream.ID(s.Last), MaxDeleted: stream.ID(s.MaxDeleted), Added: int64(s.Added)}
	for _, g := range s.Groups {
		rest.Groups = append(rest.Groups, importGroup(g))
	}
	return rest
}

// importGroup gives released entries to a consumer with an empty name, because every pending entry in a ring has an
// owner. Other consumers can claim them at once, as in Redis, because their delivery time is 0.
func importGroup(g rdb.Group) stream.GroupSnapshot {
	out := stream.GroupSnapshot{Name: g.Name, Position: stream.Position{LastDelivered: stream.ID(g.Last), EntriesRead: g.Read}}
	for _, c := range g.Consumers {
		out.Consumers = append(out.Consumers, stream.Consumer{Name: c.Name, Seen: c.Seen, Active: c.Active})
	}
	released := false
	for _, p := range g.Pending {
		pending := stream.Pending{ID: stream.ID(p.ID), Delivered: p.Delivered, Deliveries: int64(p.Deliveries)}
		if p.Consumer == rdb.Released {
			released = true
		} else {
			pending.Consumer = g.Consumers[p.Consumer].Name
		}
		out.Pending = append(out.Pending, pending)
	}
	if released && !slices.ContainsFunc(g.Consumers, func(c rdb.Consumer) bool { return len(c.Name) == 0 }) {
		out.Consumers = append(out.Consumers, stream.Consumer{Active: stream.NeverActive})
	}
	return out
}

// WriteStream encodes the stream that read adds to its argument. It holds the groups in memory, because they are read
// before the entries but encoded after them.
func WriteStream(enc *rdb.Encoder, read func(*stream.Pieces) error) error {
	valid := true
	pieces := stream.Pieces{Entry: func(e stream.Entry) {
		if valid = valid && len(e.Fields) > 0 && len(e.Fields)%2 == 0; valid {
			enc.Entry(rdb.ID(e.ID), e.Fields)
		}
	}}
	if err := read(&pieces); err != nil {
		return err
	}
	rest, err := pieces.Snapshot()
	if err != nil || !valid {
		return ErrForeign
	}
	state := rdb.StreamState{Last: rdb.ID(rest.Last), MaxDeleted: rdb.ID(rest.MaxDeleted), Added: uint64(rest.Added)}
	for i := range rest.Groups {
		state.Groups = append(state.Groups, exportGroup(&rest.Groups[i]))
	}
	enc.Stream(&state)
	return enc.Err()
}

func exportGroup(g *stream.GroupSnapshot) rdb.Group {
	out := rdb.Group{Name: g.Name, Last: rdb.ID(g.LastDelivered), Read: g.EntriesRead, Pending: make([]rdb.Pending, len(g.Pending))}
	index := make(map[string]int, len(g.Consumers))
	for i, c := range g.Consumers {
		index[string(c.Name)] = i
		out.Consumers = append(out.Consumers, rdb.Consumer{Name: c.Name, Seen: c.Seen})
	}
	for i, p := range g.Pending {
		out.Pending[i] = rdb.Pending{ID: rdb.ID(p.ID), Consumer: index[string(p.Consumer)], Delivered: p.Delivered, Deliveries: uint64(p.Deliveries)}
	}
	return out
}
