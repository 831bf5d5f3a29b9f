package wire

import (
	"testing"

	"github.com/chordkv/chord/internal/headroom"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

func TestHeadroomRoundTrip(t *testing.T) {
	want := headroom.Report{Threatened: true, FreeBytes: 1, ClaimedBytes: 2}
	got, err := GrantedFromProto("peer:7400", GrantedToProto(node.Granted{Member: node.Member{Process: ring.ID{1}, Birth: 1}, Headroom: want}))
	if err != nil || got.Headroom != want {
		t.Errorf("got %+v, %v; want %+v", got.Headroom, err, want)
	}
}
