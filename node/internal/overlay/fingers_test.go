package overlay

import (
	"testing"
	"time"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// A stable ring skips passes over the fingers, until something happens that outdates them.
func TestSkippedPassesResume(t *testing.T) {
	for name, event := range map[string]func(n *Node, finger ring.Ref){
		"gossip":        func(n *Node, finger ring.Ref) { n.overlay.Contacts.removeFromRoster([]ring.Ref{finger}) },
		"new neighbors": func(n *Node, _ ring.Ref) { n.rounds.Store(0) },
		"a short suspicion": func(n *Node, finger ring.Ref) {
			n.overlay.Suspect(finger, kv.ErrUnreachable)
			n.overlay.Suspects.Drop(finger.Addr)
		},
	} {
		amongDistant(t, []time.Duration{10, 20}, func(n *Node, _ *distant, candidates []ring.Ref) {
			n.overlay.Contacts.addToRoster(candidates, len(candidates))
			n.rounds.Store(stableRounds)
			finger, made := passes(n, 1, candidates), 0
			for range stablePassEvery + 5 {
				if skipped := n.skipPass(); !skipped {
					made++
					n.finishPass(n.overlay.Context)
				}
			}
			if made != 3 {
				t.Errorf("got %d passes, want the first two and a routine one", made)
			}
			event(n, finger)
			if skipped := n.skipPass(); skipped {
				t.Errorf("the pass after %s was skipped", name)
			}
		})
	}
}
