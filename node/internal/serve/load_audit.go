package serve

import (
	"context"

	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/internal/contract/restoring"
	"github.com/chordkv/chord/internal/contract/treediff"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// One call of Audit reads the store at most auditReads times, and up to auditEntries entries each time.
const auditReads, auditEntries = 16, 1024

// Audit implements restoring.Server.
func (s *Server) Audit(ctx context.Context, from kv.Cursor, cutoff int64) (page restoring.AuditPage, _ error) {
	keyRange, err := s.awaitRange(ctx, from.Place, &kv.Op{Kind: kv.OpPut, Level: kv.LevelAll})
	if keyRange == nil {
		return page, err
	}
	top := ring.FullArc().Through
	arc := ring.Arc{After: from.Place.Prev(), Through: keyRange.Arc.Through}
	if arc.Through.Less(from.Place) { // the range wraps around
		arc.Through = top
	}
	page.Next = from
	for range auditReads {
		entries, err := s.replica.List(treediff.WithShortPages(ctx), arc, page.Next, auditEntries)
		if err != nil {
			return page, err
		}
		if len(entries) == 0 {
			page.Next, page.Done = kv.Cursor{Place: arc.Through.Next()}, arc.Through == top
			break
		}
		for _, e := range entries {
			if restoring.Audited(e.Key, e.Tombstone) && (e.Expires == 0 || e.Expires >= cutoff) {
				page.Sum.Count++
				page.Sum.Hash += restoring.Hash(e.Key, e.Version)
			}
		}
		page.Next = entries[len(entries)-1].Cursor()
	}
	// As for a read, the local records count only if no other owner has been elected.
	current := keyRange.Current(ctx)
	if !current || !keyRange.Intact() {
		return page, errlike.New(kv.ErrConsistency, "key range %v has no intact owner with a quorum", keyRange.Arc)
	}
	return page, nil
}
