//go:build faults

package faults

import (
	"testing"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
)

// A server with injected faults must take the same paths as a released one. node.New would adapt an incomplete wrapper
// like an application's, which has blocking RPCs and no counts.
func TestWrappersKeepTheShippedPaths(t *testing.T) {
	peers := Peers(new(rpc.Peers).Internal(contract.InModule{}))
	if contract.PeersOf(peers, nil) != peers {
		t.Error("the peers have lost the callback form of the RPCs")
	}
	s := contract.StoreOf(Store(contract.StoreOf(store.NewMemory())))
	if !s.Prompt() {
		t.Error("the store has lost Prompt")
	}
	if cached := s.Prefetch(nil); !cached {
		t.Error("the store has lost Prefetch")
	}
	if _, err := s.Census().Journals(ring.FullArc()); err != nil {
		t.Errorf("the store has lost its counts: %v", err)
	}
}
