package reconcile

import (
	"context"

	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// A gap is a key range in which one server lacks most records, so that comparing hashes would save nothing. The whole
// range is a gap for an empty server. Gaps are copied in ring order, so an interrupted copy leaves a smaller gap, which
// the next comparison finds from the record counts. A copy therefore resumes without any stored cursor.
type gap struct {
	arc       ring.Arc
	peerLacks bool
	records   uint64 // of the server that has more
}

// longGap is the number of records from which the batches of a copy can grow large enough for ingestion.
const longGap = 1000

// survey is the result of dividing a key range by its record counts. Both lists are in ring order.
type survey struct {
	gaps   []gap
	others []ring.Arc // the remaining parts that differ
}

// copyGaps copies the gaps of a key range with the given local and remote digests. It returns the parts of the range
// that are left to compare.
func (r *Comparison) copyGaps(ctx context.Context, arc ring.Arc, us, them kv.Summary) ([]ring.Arc, error) {
	var s survey
	if err := r.findGaps(ctx, &s, arc, us, them); err != nil {
		return nil, err
	}
	if len(s.gaps) == 0 {
		return []ring.Arc{arc}, nil
	}
	for _, g := range s.gaps {
		if err := r.copyGap(ctx, g); err != nil {
			return nil, err
		}
	}
	return s.others, nil
}

func (r *Comparison) copyGap(ctx context.Context, g gap) error {
	switch {
	case !g.peerLacks || (r.Direction != GiveAll && r.Direction != Level):
		return r.compareLists(ctx, g.arc)
	case r.AroundGap != nil && g.records >= longGap:
		return r.AroundGap(func() error { return r.stream(ctx, g.arc) })
	}
	return r.stream(ctx, g.arc)
}

// findGaps adds a key range to a survey.
//
// Bound: a range is split only if its counts differ by many batches, and can be split at most 40 times.
func (r *Comparison) findGaps(ctx context.Context, s *survey, arc ring.Arc, us, them kv.Summary) error {
	if us == them || (them.Count == 0 && r.Direction == TakeNewer) {
		return nil
	}
	fewer, more := min(us.Count, them.Count), max(us.Count, them.Count)
	parts := arc.Split(4)
	worthSplitting := more-fewer >= 8*uint64(r.Replica.Config.BatchRecords) && len(parts) > 1
	nearlyEmpty := fewer <= more/64 // a server that is being filled has the live writes
	switch {
	case nearlyEmpty, !worthSplitting && fewer < more/4:
		s.add(gap{arc, them.Count < us.Count, more})
		return nil
	case !worthSplitting:
		s.others = append(s.others, arc)
		return nil
	}
	theirs, err := r.Replica.CallDigest(ctx, r.Ref(), parts)
	if err != nil {
		return err
	}
	if len(theirs) != len(parts) {
		return errlike.New(kv.ErrInvalid, "the replica returned %d digests for %d key ranges", len(theirs), len(parts))
	}
	ours, err := r.Replica.Store.Digest(parts)
	for i := 0; i < len(parts) && err == nil; i++ {
		err = r.findGaps(ctx, s, parts[i], ours[i], theirs[i])
	}
	return err
}

// add appends a gap, or extends the last one.
func (s *survey) add(g gap) {
	if n := len(s.gaps); n > 0 && s.gaps[n-1].peerLacks == g.peerLacks && s.gaps[n-1].arc.Through == g.arc.After {
		s.gaps[n-1].arc.Through = g.arc.Through
		s.gaps[n-1].records += g.records
		return
	}
	s.gaps = append(s.gaps, g)
}
