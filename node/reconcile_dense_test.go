package node_test

import (
	"fmt"
	"testing"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/internal/reconcile"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

// An election finds a difference within a large hash tag in a few round trips, and overlooks no record beside the tag.
func TestReconcileLargeTag(t *testing.T) {
	// One digest, outlines of the ring, of the tag and of a leaf, the names of the keys, and the records.
	const mostMessages = 2 * 6 // requests and responses
	for name, newStore := range map[string]func() node.Store{
		"memory": func() node.Store { return store.NewMemory() },
		"disk":   func() node.Store { return newScanCounter() },
	} {
		t.Run(name, func(t *testing.T) {
			p := newPairOf(t, 0, newStore(), newStore())
			p.SetPlacement(ring.BySlot)
			p.calls.peer.SetPlacement(ring.BySlot)
			write := func(format string, from, to int, stores ...node.Store) {
				for i := from; i < to; i++ {
					r := oldRecord(i)
					r.Key = fmt.Appendf(nil, format, i)
					r.Place = ring.BySlot.Of(r.Key)
					for _, s := range stores {
						if _, err := s.Apply([]node.Record{r}); err != nil {
							t.Fatal(err)
						}
					}
				}
			}
			compare := func() {
				if err := p.Reconcile(t.Context(), there, owner, reconcile.Level); err != nil {
					t.Fatal(err)
				}
				p.wantEqual(t)
			}
			write("{tag}%d", 0, 500, p.ours, p.theirs)
			write("{tag}%d", 500, 501, p.theirs)
			compare()
			if got := p.calls.messages; got > mostMessages {
				t.Errorf("got %d messages, want at most %d", got, mostMessages)
			}
			write("untagged%d", 0, 300, p.theirs)
			compare()
		})
	}
}
