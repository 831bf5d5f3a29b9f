package door

import (
	"context"
	"errors"

	"github.com/chordkv/chord/rpc/internal/client"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/contract/census"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
)

// RecordCounter is an optional extension of [Ring] that counts the records in key ranges. *rpc.Client implements it.
type RecordCounter interface {
	// CountRecords returns the number of records in each key range, including tombstones and internal keys.
	CountRecords(ctx context.Context, arcs []ring.Arc) ([]int64, error)
}

var (
	_ RecordCounter = (*rpc.Client)(nil)
	_ RecordCounter = (*localRing)(nil)
)

func (l *localRing) CountRecords(ctx context.Context, arcs []ring.Arc) ([]int64, error) {
	if counter, ok := l.Ring.(RecordCounter); ok {
		return counter.CountRecords(ctx, arcs)
	}
	return nil, errors.ErrUnsupported
}

// Internal is for Chord's own packages. It is not part of the released API, and neither is its result.
func (k *Keys) Internal(contract.InModule) keysInternals { return keysInternals{k} }

type keysInternals struct{ k *Keys }

// CountKeys is contract.Client.CountKeys. For an application's own Ring, the error is census.ErrUncounted.
func (i keysInternals) CountKeys(ctx context.Context, arcs []ring.Arc, databases census.Set) (census.Sizes, error) {
	embedder, ok := i.embedder()
	if !ok {
		return census.Sizes{}, census.ErrUncounted
	}
	return client.Within(embedder).CountKeys(ctx, arcs, databases)
}

// CountReplicas is contract.Client.CountReplicas. For an application's own Ring, the error is census.ErrUncounted.
func (i keysInternals) CountReplicas(ctx context.Context, arcs []ring.Arc, q census.ReplicaQuery) (census.ReplicaCount, error) {
	embedder, ok := i.embedder()
	if !ok {
		return census.ReplicaCount{}, census.ErrUncounted
	}
	return client.Within(embedder).CountReplicas(ctx, arcs, q)
}

// embedder returns the Ring, unless it is an application's own.
func (i keysInternals) embedder() (client.Embedder, bool) {
	r := i.k.Ring
	if local, ok := r.(*localRing); ok {
		r = local.Ring
	}
	embedder, ok := r.(client.Embedder)
	return embedder, ok
}
