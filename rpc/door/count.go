package door

import (
	"context"
	"errors"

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

// Unwrap lets client.CountKeys find the client.
func (l *localRing) Unwrap() any { return l.Ring }
