package owner

import (
	"slices"
	"testing"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// When another server serves part of an unavailable key range, the rest stays unavailable, at either end.
func TestServedInPart(t *testing.T) {
	arc := func(after, through byte) ring.Arc {
		return ring.Arc{After: ring.ID{after}, Through: ring.ID{through}}
	}
	for _, served := range []ring.Arc{arc(50, 100), arc(10, 50)} {
		var n Node
		n.attempt.Store(&attempt{err: &kv.ClosedError{Arc: arc(10, 100)}})
		n.servedBy([]kv.Promise{{Arc: served}})
		for _, at := range []byte{30, 70} {
			closed := slices.ContainsFunc(closedIn(n.attempt.Load().err), func(e *kv.ClosedError) bool { return e.Arc.Contains(ring.ID{at}) })
			if want := !served.Contains(ring.ID{at}); closed != want {
				t.Errorf("others serve %v: %d closed: %v, want %v", served, at, closed, want)
			}
		}
	}
}
