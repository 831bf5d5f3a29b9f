package client

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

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
	owners, err := c.byOwner(ctx, arcs, false)
	if err != nil {
		return nil, err
	}
	counts := make([]int64, len(arcs))
	calls, ctx := errgroup.WithContext(ctx)
	calls.SetLimit(fanOut)
	for addr, all := range owners {
		for pieces := range slices.Chunk(all, wire.MaxArcs) {
			calls.Go(func() error {
				return c.withServer(ctx, addr, func(ctx context.Context, s *server) error { return addRecords(ctx, s, pieces, counts) })
			})
		}
	}
	if err := calls.Wait(); err != nil {
		return nil, fmt.Errorf("count records: %w", err)
	}
	return counts, nil
}

// addRecords atomically adds a server's number of records in each piece to the count of the piece's key range.
func addRecords(ctx context.Context, s *server, pieces []piece, counts []int64) error {
	m, err := link.Invoke(ctx, s.addr, chordv1.NewReplicaServiceClient(s.conn).Digest, &chordv1.DigestRequest{Arcs: wire.ArcsToProto(arcsOf(pieces))})
	if err != nil {
		return err
	}
	if len(m.GetSummaries()) != len(pieces) {
		return wire.Malformed(s.addr, wire.BadField("summaries", "the list has %d entries, but should have %d", len(m.GetSummaries()), len(pieces)))
	}
	for i, sum := range wire.SummariesFromProto(m.GetSummaries()) {
		atomic.AddInt64(&counts[pieces[i].of], int64(sum.Count))
	}
	return nil
}
