package reach_test

import (
	"testing"
	"time"

	"github.com/chordkv/chord/internal/reach"
)

// callFor calls the peer ten times a second.
func (n *network) callFor(peer string, d time.Duration) {
	for range d / (100 * ms) {
		n.call(peer)
		n.run(100 * ms)
	}
}

func TestCrashStartsNoSearchForBridges(t *testing.T) {
	n := newNetwork(t, ms)
	for _, via := range []string{"", "b", "c"} {
		n.rejected[path{"a", via}] = true
	}
	n.Gossiped("a", true)
	n.callFor("a", 10*time.Second)
	if got := n.Route("a").State; got != reach.Down || n.bridged > 0 {
		t.Errorf("got %v after %d probes through bridges, want down after none", got, n.bridged)
	}
	n.rejected[path{"a", ""}] = false
	n.callFor("a", time.Second)
	if got := n.Route("a"); got != (reach.Route{}) {
		t.Errorf("after a restart: got %v, want the direct route", got)
	}
}

// A cut link is bridged unless both signs of a crash are present.
func TestBridgeDespiteOneSignOfCrash(t *testing.T) {
	for name, cut := range map[string]func(n *network){
		"refused": func(n *network) { n.rejected[path{"a", ""}] = true },
		"reported dead": func(n *network) {
			n.silent[path{"a", ""}] = true
			n.Gossiped("a", true)
		},
		"the report was wrong": func(n *network) {
			n.rejected[path{"a", ""}] = true
			n.Gossiped("a", true)
			n.callFor("a", time.Second)
			n.Gossiped("a", false)
		},
		"the peer calls": func(n *network) {
			n.rejected[path{"a", ""}] = true
			n.Gossiped("a", true)
			n.callFor("a", time.Second)
			n.Admit("a")
		},
	} {
		n := newNetwork(t, ms)
		cut(n)
		n.callFor("a", 3*time.Second)
		if got := n.Route("a").State; got != reach.Bridged {
			t.Errorf("%s: got %v, want bridged", name, got)
		}
	}
}

// A server that has only pinged a peer for another server asks only that peer's neighbors for a bridge.
func TestSearchDoesNotSpread(t *testing.T) {
	for suspect, want := range map[bool]int{false: 2, true: 1} {
		n := newNetwork(t, ms)
		n.bridges, n.sampled = []string{"b", "c"}, 1
		n.hang("a", true)
		if suspect {
			n.Suspect("a")
		}
		n.call("a")
		if n.until("a", down); n.bridged != want {
			t.Errorf("suspect=%v: got %d probes through bridges, want %d", suspect, n.bridged, want)
		}
	}
}

func TestCrashedPeerIsNotProbedWithoutNeed(t *testing.T) {
	for _, reportAfter := range []time.Duration{0, time.Second} {
		n := newNetwork(t, ms)
		n.bridges, n.rejected[path{"a", ""}] = nil, true
		n.call("a")
		n.run(reportAfter)
		n.Gossiped("a", true)
		n.run(3 * time.Second)
		sent := n.sent
		if n.run(time.Minute); n.sent > sent {
			t.Errorf("reported after %v: got %d further probes, want none", reportAfter, n.sent-sent)
		}
	}
}

// The ring hears once that a crashed peer is back, although nothing probes that peer any more.
func TestReturnOfCrashedPeerIsReported(t *testing.T) {
	for _, reportAfter := range []time.Duration{0, time.Second} {
		n := newNetwork(t, ms)
		n.bridges, n.rejected[path{"a", ""}] = nil, true
		n.call("a")
		n.run(reportAfter)
		n.Gossiped("a", true)
		n.run(5 * time.Second)
		n.rejected[path{"a", ""}] = false
		n.Gossiped("a", false)
		n.Gossiped("a", false)
		if n.run(time.Minute); len(n.lost) != 1 || len(n.back) != 1 {
			t.Errorf("reported after %v: got lost %v and back %v, want each once", reportAfter, n.lost, n.back)
		}
	}
}
