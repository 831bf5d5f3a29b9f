package reconcile

import (
	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// The server that is ahead in a small key range can usually tell from its recent writes which keys the other server
// has missed, and which versions that server has instead. Neither server then reads the range. Each range is explained
// separately, so the two servers may be ahead in different ranges.

// unexplained compares the peer's hashes of some key ranges with the local ones. It queues the differences that the
// recent local writes explain, and returns the ranges that are left to compare.
func (r *Comparison) unexplained(arcs []ring.Arc, theirs []uint64) (open []ring.Arc, err error) {
	ours, err := r.Replica.Store.Digest(arcs)
	if err != nil {
		return nil, err
	}
	for i, e := range r.Replica.Explain(arcs, ours, theirs) {
		if !e.Found {
			parts, err := r.isolateDense(arcs[i], ours[i].Count)
			if err != nil {
				return nil, err
			}
			open = append(open, parts...)
		}
		for _, c := range e.Changes {
			if err := r.addChange(arcs[i], c.Key, c.New, c.Old); err != nil {
				return nil, err
			}
		}
	}
	return open, nil
}

// addChange passes one key of a key range's explanation to addDifference.
func (r *Comparison) addChange(arc ring.Arc, key []byte, ours, theirs kv.Version) error {
	place, err := r.Replica.PlaceOf(key)
	if err != nil {
		return err
	}
	if len(key) == 0 || !arc.Contains(place) {
		return errlike.New(kv.ErrInvalid, "the differences in key range %v include a key outside that range", arc)
	}
	r.addDifference(difference{place, key, ours, theirs})
	return nil
}
