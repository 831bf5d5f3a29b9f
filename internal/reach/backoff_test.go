package reach_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/reach"
)

// Under load, a peer that stays silent gets one new connection at a time, however often it is called or calls.
func TestProbesBackOffUnderLoad(t *testing.T) {
	const grace, span = 400 * ms, 30 * time.Second
	n := newNetwork(t, ms)
	n.grace = grace
	n.hang("a", true)
	n.call("a")
	n.until("a", reach.Route{State: reach.Down})
	if n.bridged > 0 {
		t.Errorf("the search has probed through %d bridges that do not reach the peer", n.bridged)
	}
	n.sent = 0
	for range span / (10 * ms) {
		n.call("a")
		n.AdmitProbe("a")
		n.run(10 * ms)
	}
	const routes, timeout = 3, 3*time.Second + grace
	if most := routes * int(span/timeout+1); n.sent > most {
		t.Errorf("got %d probes in %v, want at most %d", n.sent, span, most)
	}
	n.silent[path{"a", "b"}] = false
	n.callFor("a", 2*timeout)
	if got, want := n.Route("a"), (reach.Route{State: reach.Bridged, Via: "b"}); got != want {
		t.Errorf("got the route %v, want %v", got, want)
	}
}

// In a large ring, links that are cut together are bridged as soon as a single one, whatever their length and bridge.
func TestManyCutLinksAreBridgedOnTime(t *testing.T) {
	for _, test := range []struct {
		roundTrip, probe time.Duration
		cut, want        string
	}{
		{roundTrip: ms, probe: 7 * ms, want: "d"},
		{roundTrip: ms, probe: 7 * ms, cut: "defghijklm", want: "n"},
		{roundTrip: 100 * ms, probe: 700 * ms, want: "d"},
	} {
		n := newNetwork(t, test.roundTrip)
		n.bridges, n.handshake = strings.Split("defghijklmn", ""), test.probe-test.roundTrip
		for i := range 20 {
			n.Answered(fmt.Sprint("other", i), test.roundTrip)
		}
		for _, peer := range members {
			for _, bridge := range append(strings.Split(test.cut, ""), "") {
				n.silent[path{peer, bridge}] = true
			}
			n.call(peer)
		}
		n.run(8 * max(50*ms, test.roundTrip*3/2))
		for _, peer := range members {
			if got := n.Route(peer); got != via(test.want) {
				t.Errorf("%+v: got the route %v to %s, want %v", test, got, peer, via(test.want))
			}
		}
	}
}

// In a large ring, a burst of load that silences many peers for a moment starts one search, but a lasting silence gets its
// verdict on time.
func TestBurstStartsOneSearch(t *testing.T) {
	n := newNetwork(t, ms)
	for i := range 20 {
		n.Answered(fmt.Sprint("other", i), ms)
	}
	for _, peer := range members {
		n.hang(peer, true)
		n.call(peer)
	}
	n.run(250 * ms)
	if pings, search := len(members), len(members); n.sent != pings+search {
		t.Errorf("got %d pings and probes, want %d and %d", n.sent, pings, search)
	}
	n.run(150 * ms)
	if len(n.lost) != len(members) {
		t.Errorf("after 400 ms, only %v are down", n.lost)
	}
}
