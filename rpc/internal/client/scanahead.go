package client

import (
	"context"
	"sync"

	"github.com/chordkv/chord/ring"
)

// nextPage returns the listing of the page at the cursor.
func (s *scan) nextPage(ctx context.Context) (rangeListing, error) {
	if l := s.listedAhead; l != nil {
		s.listedAhead = nil
		return *l, nil
	}
	// A replay moves records from the home to the ring, so this order misses none.
	atHome, ok, err := s.listAtHome(ctx, ring.Arc{After: s.pos, Through: s.arc.Through})
	if ok || err != nil {
		return atHome, err
	}
	if s.owner.Self.IsZero() {
		trace, err := s.c.Lookup(ctx, s.pos.Next(), nil)
		if err != nil {
			return rangeListing{}, err
		}
		s.owner = trace.Owner
	}
	l, err := s.listRanges(ctx)
	if err != nil { // In a large ring, the home has a copy of only some key ranges.
		if own, ok, _ := s.listAtHome(ctx, s.piece(s.pos, s.owner.Self)); ok {
			return own, nil
		}
		return l, err
	}
	return s.addWaiting(l, atHome), nil
}

// deliverPage delivers the keys of a page. A scan that may read all values of a page at once would leave its link idle
// during the next lookup and listing, so it runs those meanwhile.
func (s *scan) deliverPage(ctx context.Context, l rangeListing) error {
	bulk := !s.opts.Bare && s.opts.Passed == nil && s.opts.Concurrency >= s.opts.Page
	if !bulk || len(l.keys) == 0 {
		return s.deliver(ctx, l.keys)
	}
	future, last := *s, l.keys[len(l.keys)-1]
	future.after, future.pos, future.unwanted = last.key, last.id.Prev(), 0
	future.advance(l)

	var listing sync.WaitGroup
	defer listing.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var next *rangeListing
	if !future.done {
		listing.Go(func() {
			if page, err := future.nextPage(ctx); err == nil { // otherwise the next step tries again
				next = &page
			}
		})
	}
	if err := s.deliver(ctx, l.keys); err != nil {
		return err
	}
	listing.Wait()
	s.listedAhead = next
	return nil
}
