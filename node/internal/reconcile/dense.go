package reconcile

import (
	"slices"

	"github.com/chordkv/chord/internal/contract/arcset"
	"github.com/chordkv/chord/internal/contract/treediff"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// isolateDense divides a key range with the given number of local records into the smallest subtree that contains them
// all, and the rest. The rest must still be compared, because the peer may have records there.
//
// The positions of a hash tag's keys share a long prefix. A descent to a large tag would therefore take about ten round
// trips that rule out no record. Skipping those levels costs local digests, so it is done only while clients wait.
func (r *Comparison) isolateDense(arc ring.Arc, records uint64) ([]ring.Arc, error) {
	if records <= treediff.LeafRecords || !r.hurries() {
		return []ring.Arc{arc}, nil
	}
	dense := arc
	// Bound: a range can be split at most 40 times.
	for parts := dense.Split(4); len(parts) > 1; parts = dense.Split(4) {
		sums, err := r.Replica.Store.Digest(parts)
		if err != nil {
			return nil, err
		}
		i := slices.IndexFunc(sums, func(s kv.Summary) bool { return s.Count >= records })
		if i < 0 {
			break
		}
		dense = parts[i]
	}
	return append(arcset.Without([]ring.Arc{arc}, dense), dense), nil
}
