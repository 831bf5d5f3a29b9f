package rdbexport

import (
	"github.com/chordkv/chord/internal/rdb"
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/internal/redis/stream"
)

// encodeStream holds the groups in memory, because they are read before the entries but encoded after them.
func (v *value) encodeStream() error {
	valid := true
	pieces := stream.Pieces{Entry: func(e stream.Entry) {
		if valid = valid && len(e.Fields) > 0 && len(e.Fields)%2 == 0; valid {
			v.enc.Entry(rdb.ID(e.ID), e.Fields)
		}
	}}
	err := v.inPortions(func(c *collection.Collection, count int) (size int, done bool) {
		before := pieces.Size()
		done = pieces.Read(c, count)
		return pieces.Size() - before, done
	})
	if err != nil {
		return err
	}
	rest, err := pieces.Snapshot()
	if err != nil || !valid {
		return errForeign
	}
	state := rdb.StreamState{Last: rdb.ID(rest.Last), MaxDeleted: rdb.ID(rest.MaxDeleted), Added: uint64(rest.Added)}
	for i := range rest.Groups {
		state.Groups = append(state.Groups, convertGroup(&rest.Groups[i]))
	}
	v.enc.Stream(&state)
	return v.enc.Err()
}

func convertGroup(g *stream.GroupSnapshot) rdb.Group {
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
