package chord

import (
	"reflect"
	"testing"

	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
)

// A server is down only if none of its virtual nodes has responded, and a position counts once.
func TestServersThatDoNotRespond(t *testing.T) {
	east := ring.ZoneOf("east")
	got := serversOf([]rpc.Member{
		{Node: ring.Ref{ID: ring.ID{0x00}, Addr: "b"}},
		{Node: ring.Ref{ID: ring.ID{0x40}, Addr: "a", Zone: east}, Err: ErrUnavailable},
		{Node: ring.Ref{ID: ring.ID{0x40}, Addr: "a, moved", Zone: east}, Err: ErrUnavailable},
		{Node: ring.Ref{ID: ring.ID{0x80}, Addr: "b"}, Err: ErrUnavailable},
	}, map[ring.Zone]string{east: "east"})
	want := []Server{
		{Addr: "a", Zone: "east", Share: 0.25, Positions: []ring.ID{{0x40}}, Down: true},
		{Addr: "b", Share: 0.75, Positions: []ring.ID{{0x00}, {0x80}}},
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
