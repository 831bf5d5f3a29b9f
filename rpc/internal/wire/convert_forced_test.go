package wire

import (
	"slices"
	"testing"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

func TestLineageRoundTrip(t *testing.T) {
	for _, by := range []ring.ID{{}, {7}} {
		sent := node.Promise{Settled: node.Ballot{Epoch: 5}, Lineage: node.Lineage{Forced: 4, By: by, Since: 2, Inherits: 3}}
		got, err := PromiseFromProto("deed", PromiseToProto(&sent))
		if err != nil || got.Lineage != sent.Lineage {
			t.Errorf("got %+v, %v; want %+v", got.Lineage, err, sent.Lineage)
		}
	}
}

func TestAwaitedRoundTrip(t *testing.T) {
	sent := node.Granted{Member: node.Member{Process: ring.ID{1}, Birth: 1}, Awaited: []string{"laptop:7400"}}
	got, err := GrantedFromProto("peer:7400", GrantedToProto(sent))
	if err != nil || !slices.Equal(got.Awaited, sent.Awaited) {
		t.Errorf("got %v, %v; want %v", got.Awaited, err, sent.Awaited)
	}
}
