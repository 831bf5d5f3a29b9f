package reach_test

import (
	"strings"
	"testing"
	"time"
)

// withManyBridges returns a network in which the servers b to n may be bridges to a.
func withManyBridges(t *testing.T) *network {
	n := newNetwork(t, ms)
	n.bridges = strings.Split("bcdefghijklmn", "")
	return n
}

func TestPauseOpensFewConnections(t *testing.T) {
	n := withManyBridges(t)
	n.roundTrip = 200 * ms
	n.call("a")
	n.run(time.Minute)
	if n.bridged != 2 || n.sent < len(n.bridges) || len(n.resets) > 0 {
		t.Errorf("%d of %d messages were bridged probes, with resets %v; want 2, a message for each bridge, and no reset", n.bridged, n.sent, n.resets)
	}
}

func TestRefusalOpensNoBridgedConnection(t *testing.T) {
	n := withManyBridges(t)
	n.Refused("a")
	if n.bridged > 0 || n.sent != len(n.bridges) {
		t.Errorf("%d of %d messages were bridged probes, want only a check for each bridge", n.bridged, n.sent)
	}
}

// A search finds a bridge that is not among the first, without declaring the peer down.
func TestCheckFindsTheBridge(t *testing.T) {
	for name, test := range map[string]struct {
		cut, blocked, want string
		roundTrip, within  time.Duration
		probes             int
	}{
		"only the last":           {"bcdefghijklm", "", "n", ms, 400 * ms, 3},
		"many":                    {"bc", "", "d", ms, 400 * ms, 3},
		"one that cannot connect": {"bcdefghijkl", "m", "n", ms, 400 * ms, 4},
		"a slow one":              {"bcdefghijklm", "", "n", 160 * ms, 500 * ms, 3},
	} {
		n := withManyBridges(t)
		n.roundTrip, n.blocked = test.roundTrip, map[path]bool{{"a", test.blocked}: true}
		for _, bridge := range append(strings.Split(test.cut, ""), "") {
			n.silent[path{"a", bridge}] = true
		}
		n.call("a")
		if took := n.until("a", via(test.want)); took > test.within || n.bridged != test.probes || len(n.lost) > 0 {
			t.Errorf("%s: took %v and %d bridged probes, and lost %v; want %v, %d and no loss", name, took, n.bridged, n.lost, test.within, test.probes)
		}
	}
}
