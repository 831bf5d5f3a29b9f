package client

import (
	"context"
	"fmt"
	"slices"

	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc/internal/link"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// CountRecords returns the number of records in each key range, including tombstones and internal keys. It reads the
// counts from the hash trees of the ranges' owners, so its cost does not depend on the number of records. The result is
// not a snapshot, and is too low while an owner is still receiving its records. Pass the ranges in ring order to save
// lookups.
//
// In an encrypted ring, only a server may call CountRecords.
func (c *Client) CountRecords(ctx context.Context, arcs []ring.Arc) ([]int64, error) {
	type piece struct {
		ring.Arc
		of int // index in arcs
	}
	byServer := make(map[string][]piece)
	var owner ring.View
	for i, arc := range arcs {
		// Bound: each iteration advances to the next owner, and the ring has a finite number of virtual nodes.
		for rest, done := arc, false; !done; rest.After = owner.Self.ID {
			if owner.Self.IsZero() || !owner.Arc().Contains(rest.After.Next()) {
				trace, err := c.Lookup(ctx, rest.After.Next(), nil)
				if err != nil {
					return nil, err
				}
				owner = trace.Owner
			}
			p := piece{rest, i}
			done = !ring.Between(rest.After, owner.Self.ID, rest.Through)
			if !done {
				p.Through = owner.Self.ID
			}
			byServer[owner.Self.Addr] = append(byServer[owner.Self.Addr], p)
		}
	}
	counts := make([]int64, len(arcs))
	for addr, all := range byServer {
		for pieces := range slices.Chunk(all, wire.MaxArcs) {
			asked := make([]ring.Arc, len(pieces))
			for i, p := range pieces {
				asked[i] = p.Arc
			}
			err := c.withServer(ctx, addr, func(ctx context.Context, s *server) error {
				m, err := link.Invoke(ctx, addr, chordv1.NewReplicaServiceClient(s.conn).Digest, &chordv1.DigestRequest{Arcs: wire.ArcsToProto(asked)})
				if err != nil {
					return err
				}
				if len(m.GetSummaries()) != len(asked) {
					return wire.Malformed(addr, wire.BadField("summaries", "the list has %d entries, but should have %d", len(m.GetSummaries()), len(asked)))
				}
				for i, sum := range wire.SummariesFromProto(m.GetSummaries()) {
					counts[pieces[i].of] += int64(sum.Count)
				}
				return nil
			})
			if err != nil {
				return nil, fmt.Errorf("count records: %w", err)
			}
		}
	}
	return counts, nil
}
