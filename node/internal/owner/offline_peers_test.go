package owner

import (
	"slices"
	"testing"

	"github.com/chordkv/chord/node/internal/env"
	"github.com/chordkv/chord/node/kv"
)

// The second replica of a set of two is back just in time to vote in a forced election. If the set changed without its
// knowledge, that replica would later claim to have every write.
func TestForcedElectionWithAQuorumTellsIt(t *testing.T) {
	old, next := []kv.Member{{Birth: 1}, {Birth: 2}}, []kv.Member{{Birth: 3}, {Birth: 1}, {Birth: 2}}
	o := &Owner{Env: &env.Env{Config: &kv.Config{Replicas: 5, PeerToPeer: true, WorkOffline: true}}}
	e := &Election{Node: &Node{owner: o}, force: guarded, wish: next}
	span := &Span{newest: kv.Promise{Group: old}}
	e.nextGroup(span)
	if !slices.Equal(span.before, old) {
		t.Errorf("the election must tell %v, want %v", span.before, old)
	}
}
