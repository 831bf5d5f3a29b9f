package wire

import (
	"testing"

	"github.com/chordkv/chord/internal/headroom"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

func TestHeadroomRoundTrip(t *testing.T) {
	want := headroom.Report{Threatened: true, FreeBytes: 1, ClaimedBytes: 2}
	sent := node.Granted{Member: node.Member{Process: ring.ID{1}, Birth: 1}}
	*headroom.Of(&sent) = want
	got, err := GrantedFromProto("peer:7400", GrantedToProto(sent))
	if err != nil || *headroom.Of(&got) != want {
		t.Errorf("got %+v, %v; want %+v", *headroom.Of(&got), err, want)
	}
}
