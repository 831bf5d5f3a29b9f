package format

import (
	"slices"

	"github.com/chordkv/chord/internal/rdb"
	"github.com/chordkv/chord/internal/redis/stream"
)

// This file converts the streams of a snapshot.

func (v *snapshotValue) Entry(id rdb.ID, fields [][]byte) {
	v.checkStream(v.stream.Add(stream.Entry{ID: stream.ID(id), Fields: fields}))
}

func (v *snapshotValue) Stream(s *rdb.StreamState) {
	rest := stream.Snapshot{Last: stream.ID(s.Last), MaxDeleted: stream.ID(s.MaxDeleted), Added: int64(s.Added)}
	for _, g := range s.Groups {
		rest.Groups = append(rest.Groups, convertGroup(g))
	}
	if s.Producers > 0 {
		v.key.dropped = leftOutProducers
	}
	v.checkStream(v.stream.Finish(&rest))
}

func (v *snapshotValue) checkStream(err error) {
	if err != nil && v.err == nil {
		v.err = corruptValue(v.key.Key, err)
	}
}

// convertGroup gives released entries to a consumer with an empty name, because every pending entry in a ring has an
// owner. Other consumers can claim them at once, as in Redis, because their delivery time is 0.
func convertGroup(g rdb.Group) stream.GroupSnapshot {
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
