package client

import (
	"context"
	"slices"
	"sync"

	"github.com/chordkv/chord/ring"
)

// A ring has many key ranges, and each costs a lookup and a listing even if it has few keys. One page of a scan can
// therefore span the ranges of several consecutive owners, which are listed concurrently. The first owner's successor
// list only suggests which servers to ask. As always, the replicas' promises say which keys a listing covers.

// maxRangesAtOnce limits the key ranges in one page.
const maxRangesAtOnce = 16

// maxLaterRanges limits the key ranges that all scans of a Client are listing besides the first of their pages. Beyond
// that, pages get shorter, so no scan waits for another.
const maxLaterRanges = 64

// rangeListing is the merged listing of a key range, or of the start of one.
type rangeListing struct {
	owner ring.View
	piece ring.Arc

	keys     []listed
	through  ring.ID // see merge
	complete bool
	omitted  bool // the replicas have omitted tombstones
	disputed bool // they have omitted different ones, but a tombstone may be omitted only if the whole quorum has it
	err      error
}

// planRanges returns the key ranges that are expected to fill the next page, judging by the keys so far.
func (s *scan) planRanges() []rangeListing {
	ranges := []rangeListing{{owner: s.owner, piece: s.piece(s.pos, s.owner.Self)}}
	if s.pos == s.first {
		return ranges
	}
	density := float64(s.seen) / ring.Arc{After: s.first, Through: s.pos}.Share()
	for i, next := range s.owner.Succs[:min(len(s.owner.Succs), maxRangesAtOnce-1)] {
		end := ranges[i].piece.Through
		if end == s.arc.Through || density*(ring.Arc{After: s.pos, Through: end}).Share() >= float64(s.page) {
			break
		}
		// The replicas of the last successors are not in the list. In a small ring, those of the first are a good guess.
		view := ring.View{Self: next, Succs: slices.Concat(s.owner.Succs[i+1:], s.owner.Succs[:i])}
		ranges = append(ranges, rangeListing{owner: view, piece: s.piece(end, next)})
	}
	return ranges
}

// listRanges lists the next page. The result describes the page's last key range, but has the keys of all.
func (s *scan) listRanges(ctx context.Context) (rangeListing, error) {
	var tasks sync.WaitGroup
	defer tasks.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	ranges := s.planRanges()
	var later []chan rangeListing
	for _, next := range ranges[1:] {
		admitted := s.c.laterRanges.TryAcquire(1)
		if !admitted {
			break
		}
		result := make(chan rangeListing, 1)
		later = append(later, result)
		tasks.Go(func() {
			defer s.c.laterRanges.Release(1)
			result <- s.listRange(ctx, next, nil)
		})
	}
	page := s.listRange(ctx, ranges[0], s.after)
	for _, result := range later {
		if !page.complete || page.through != page.piece.Through || len(page.keys) >= s.page {
			break
		}
		next := <-result
		if !next.complete && len(next.keys) == 0 { // it has failed, so the next page starts there, with a lookup
			break
		}
		// The successor list of a guessed view must not be used to plan further ranges.
		next.owner, next.keys, next.omitted = ring.View{}, append(page.keys, next.keys...), next.omitted || page.omitted
		page = next
	}
	return page, page.err
}

// listRange fills in a listing with the keys after a cursor, which may be nil.
func (s *scan) listRange(ctx context.Context, l rangeListing, after []byte) rangeListing {
	var pages []keyPage
	if pages, l.err = s.list(ctx, l.owner, l.piece, after); l.err != nil {
		return l
	}
	l.omitted = pages[0].omitted != 0
	l.disputed = s.sparse && slices.ContainsFunc(pages, func(p keyPage) bool { return p.omitted != pages[0].omitted })
	if !l.disputed {
		l.keys, l.through, l.complete = s.merge(pages)
	}
	return l
}
