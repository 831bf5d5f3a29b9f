package host

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc/gossip"
)

func TestGossipViewListsEveryMember(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		var members []gossip.Member
		for i := range 200 {
			members = append(members, gossip.Member{Addr: "server:" + strconv.Itoa(i)})
		}
		reads := 0
		view := &gossipView{members: func() []gossip.Member {
			reads++
			return members
		}}
		for _, m := range members {
			if !view.lists(m.Addr) {
				t.Fatalf("%s is not listed", m.Addr)
			}
		}
		if outsider := view.lists("outsider:1"); outsider || reads != 1 {
			t.Errorf("an outsider is listed: %v, after %d reads of the members; want false after 1", outsider, reads)
		}

		members[0].Addr = "moved:1"
		time.Sleep(addrsFor)
		if old, moved := view.lists("server:0"), view.lists("moved:1"); old || !moved {
			t.Errorf("the old address is listed: %v; the new one: %v; want only the new one", old, moved)
		}
	})
}

// A relay that ignored the distance to its guests would take their latency for overload.
func TestDistanceIncludesGuests(t *testing.T) {
	const relay, down, guest = "10.0.0.1:7400", "10.0.0.2:7400", "0123456789ab.guest.invalid:7400"
	const asleep = "ba9876543210.guest.invalid:7400"
	known, successors := []string{down, guest, asleep}, []ring.Ref{{Addr: down}, {Addr: guest}}
	if got, want := probablyUp([]gossip.Member{{Addr: relay}}, successors, known), []string{relay, guest}; !slices.Equal(got, want) {
		t.Errorf("with gossip: got %v, want %v", got, want)
	}
	if got := probablyUp(nil, successors, known); !slices.Equal(got, known) {
		t.Errorf("without gossip: got %v, want %v", got, known)
	}
}
