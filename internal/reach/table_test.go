package reach_test

import (
	"slices"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/reach"
	"github.com/chordkv/chord/ring"
)

const ms = time.Millisecond

var (
	direct  = reach.Route{}
	down    = reach.Route{State: reach.Down}
	refused = reach.Route{State: reach.Refused}
)

func via(bridge string) reach.Route { return reach.Route{State: reach.Bridged, Via: bridge} }

// lose makes the peer a hang, and returns the time until the verdict.
func lose(n *network) time.Duration {
	n.t.Helper()
	n.hang("a", true)
	n.call("a")
	return n.until("a", down)
}

func TestHealthyPeersCostNothing(t *testing.T) {
	n := newNetwork(t, ms)
	for range 100 {
		n.call("a")
		n.run(70 * ms)
	}
	if n.sent > 0 || len(n.timers) > 0 {
		t.Errorf("%d pings or probes were sent and %d timers are left, want none", n.sent, len(n.timers))
	}
}

func TestSlowCallIsNoFailure(t *testing.T) {
	n := newNetwork(t, ms)
	n.waiting["a"] = true
	n.Call("a")
	n.run(time.Minute)
	if len(n.resets) > 0 {
		t.Errorf("a peer that answers pings was reset: %v", n.Links())
	}
}

func TestVerdictFollowsTheRoundTrip(t *testing.T) {
	for roundTrip, want := range map[time.Duration]time.Duration{ms: 400 * ms, 60 * ms: 720 * ms, 300 * ms: 1520 * ms} {
		n := newNetwork(t, roundTrip)
		if got := lose(n); got != want {
			t.Errorf("with round trips of %v, the verdict took %v, want %v", roundTrip, got, want)
		}
		if !slices.Equal(n.lost, []string{"a"}) || !slices.Equal(n.resets, []reach.Ending{reach.Fail}) {
			t.Errorf("lost %v and resets %v, want a to fail once", n.lost, n.resets)
		}
	}
}

func TestOneLateResponseDoesNotDelayVerdicts(t *testing.T) {
	n := newNetwork(t, ms)
	n.Answered("a", 200*ms)
	if got := lose(n); got != 400*ms {
		t.Errorf("the verdict took %v, want 400ms", got)
	}
}

// If several peers repeatedly answer only after a second, the machine or the network is overloaded, and such a silence
// means nothing. Neither one slow peer nor one common pause has that effect, and the effect ends with the overload.
func TestCongestionDelaysVerdicts(t *testing.T) {
	for name, test := range map[string]struct {
		slow      []string
		waits     []time.Duration // after each round of slow calls
		congested bool
	}{
		"two peers":      {[]string{"b", "c"}, []time.Duration{0, 0}, true},
		"one peer":       {[]string{"b"}, []time.Duration{0, 0}, false},
		"one pause":      {[]string{"b", "c"}, []time.Duration{0}, false},
		"distant pauses": {[]string{"b", "c"}, []time.Duration{10 * time.Second, 0}, false},
		"afterward":      {[]string{"b", "c"}, []time.Duration{0, 20 * time.Second}, false},
	} {
		n := newNetwork(t, ms)
		for _, wait := range test.waits {
			n.roundTrip = time.Second
			for _, peer := range test.slow {
				n.call(peer)
			}
			n.run(1500 * ms)
			n.roundTrip = ms
			n.run(wait)
		}
		if got := lose(n); test.congested && got < 2*time.Second || !test.congested && got != 400*ms {
			t.Errorf("%s: the verdict took %v", name, got)
		}
	}
}

// An overload causes wrong verdicts only at its beginning, however long it lasts.
func TestLastingCongestion(t *testing.T) {
	n := newNetwork(t, ms)
	n.roundTrip = 2 * time.Second
	callFor := func(rounds int) {
		for range rounds {
			for _, peer := range members {
				n.call(peer)
			}
			n.run(2500 * ms)
		}
	}
	callFor(2)
	n.lost = nil
	callFor(100)
	if len(n.lost) > 0 {
		t.Errorf("%d wrong verdicts after the first two rounds of calls", len(n.lost))
	}
}

// Two peers that pause at different times do not indicate an overload, so a crash after that is detected at full speed.
func TestSeparatePausesAreNoCongestion(t *testing.T) {
	n := newNetwork(t, ms)
	for _, peer := range []string{"b", "c"} {
		n.roundTrip = 2 * time.Second
		n.call(peer)
		n.run(2 * time.Second)
		n.roundTrip = ms
		n.run(time.Second)
	}
	if got := lose(n); got != 400*ms {
		t.Errorf("the verdict took %v, want 400ms", got)
	}
}

// A server whose own timers are late is overloaded. It must not add to its load by probing the peers that it cannot
// connect to in time.
func TestOverloadedServerDoesNotSearch(t *testing.T) {
	n := newNetwork(t, ms)
	for _, peer := range members {
		n.call(peer)
	}
	n.now += 300 * ms
	n.grace = 5 * time.Second
	n.run(0)
	n.hang("a", true)
	n.Failed("a", "")
	n.call("a")
	n.run(700 * ms)
	if n.sent > 0 || len(n.lost) > 0 {
		t.Errorf("%d pings or probes were sent, and %v lost, want none", n.sent, n.lost)
	}
	n.until("a", down)
}

// A verdict takes longer by the grace. It comes even if every timer is later than a whole step.
func TestGraceDelaysVerdicts(t *testing.T) {
	n := newNetwork(t, ms)
	n.grace = 2 * time.Second
	if got, want := lose(n), 400*ms+n.grace; got != want {
		t.Errorf("the verdict took %v, want %v", got, want)
	}
	n.hang("b", true)
	n.call("b")
	for range 8 {
		n.now += time.Second
		n.run(0)
	}
	if got := n.Route("b"); got != down {
		t.Errorf("after eight late steps, the route is %v, want %v", got, down)
	}
}

func TestWrongVerdictDoublesTheWaitForAMinute(t *testing.T) {
	n := newNetwork(t, ms)
	lose(n)
	n.hang("a", false)
	n.until("a", direct)
	if got := lose(n); got != 800*ms {
		t.Errorf("the second verdict took %v, want 800ms", got)
	}
	n.run(2 * time.Second)
	n.hang("a", false)
	n.until("a", direct)
	n.run(time.Minute)
	if got := lose(n); got != 400*ms {
		t.Errorf("a minute later, the verdict took %v, want 400ms", got)
	}
}

func TestOwnPauseIsNotThePeersSilence(t *testing.T) {
	n := newNetwork(t, ms)
	n.hang("a", true)
	n.call("a")
	n.run(390 * ms)
	n.now += 10 * time.Second // no timer runs meanwhile
	n.hang("a", false)
	n.run(5 * time.Second)
	if len(n.lost) > 0 {
		t.Errorf("lost %v after a pause of this server", n.lost)
	}
}

func TestCutLinkIsBridgedUntilItReturns(t *testing.T) {
	n := newNetwork(t, ms)
	n.silent[path{"a", ""}] = true
	n.call("a")
	if got := n.until("a", via("b")); got != 400*ms {
		t.Errorf("the bridge took %v, want 400ms", got)
	}
	if n.Bridges("a") {
		t.Error("the server offers to bridge to a peer that it reaches through a bridge itself")
	}
	n.silent[path{"a", "b"}] = true
	n.until("a", via("c"))
	n.silent[path{"a", ""}] = false
	n.until("a", direct)
	if want := []reach.Ending{reach.Reroute, reach.Reroute, reach.Drain}; !slices.Equal(n.resets, want) || len(n.lost) > 0 {
		t.Errorf("resets %v and lost %v, want %v and no loss", n.resets, n.lost, want)
	}
}

func TestRejectedLinkIsBridgedAtOnce(t *testing.T) {
	n := newNetwork(t, ms)
	n.rejected[path{"a", ""}] = true
	n.call("a")
	if got := n.until("a", via("b")); got > ms {
		t.Errorf("the bridge took %v, want one round trip", got)
	}
}

func TestBlockedConnectionIsBridgedWhileOldOnesWork(t *testing.T) {
	n := newNetwork(t, ms)
	n.silent[path{"a", ""}] = true
	n.Failed("a", "")
	n.received["a"]++
	if got := n.until("a", via("b")); got != 250*ms {
		t.Errorf("the bridge took %v, want 250ms", got)
	}
}

func TestPeerThatIsDownReturnsThroughABridge(t *testing.T) {
	n := newNetwork(t, ms)
	lose(n)
	n.silent[path{"a", "c"}] = false
	n.run(ms)
	n.call("a") // bridges are tried only for a peer that is needed
	n.until("a", via("c"))
	if !slices.Equal(n.back, []string{"a"}) {
		t.Errorf("back: %v, want a", n.back)
	}
}

// Under churn, most calls to a silent peer are never repeated, and every message about that peer is wasted.
func TestPeerThatNobodyNeedsIsForgotten(t *testing.T) {
	n := newNetwork(t, ms)
	n.arbitrary = true
	lose(n)
	n.run(time.Minute)
	if links := n.Links(); len(links) > 0 || len(n.timers) > 0 || n.sent > 6 {
		t.Errorf("links %v, %d timers and %d probes, want nothing left and at most 6 probes", links, len(n.timers), n.sent)
	}
}

func TestUnknownAddressGetsNoVerdictAndNoBridge(t *testing.T) {
	n := newNetwork(t, ms)
	n.hang("seed", true)
	n.call("seed")
	n.run(time.Minute)
	if len(n.lost) > 0 || n.Bridges("seed") || n.Bridges("other") {
		t.Errorf("lost %v; bridges to the seed: %v; to another address: %v", n.lost, n.Bridges("seed"), n.Bridges("other"))
	}
}

// admit holds a call from a as told, and returns the decision and how long the call was held.
func admit(n *network) (bool, time.Duration) {
	began := n.now
	for {
		admitted, wait := n.AdmitHeld("a", n.now-began)
		if admitted || wait == 0 {
			return admitted, n.now - began
		}
		n.run(wait)
	}
}

func TestCallerWithoutAWayBackIsRefused(t *testing.T) {
	n := newNetwork(t, ms)
	lose(n)
	for _, want := range []time.Duration{200 * ms, 0} {
		if admitted, held := admit(n); admitted || held != want {
			t.Errorf("admitted: %v after %v, want a refusal after %v", admitted, held, want)
		}
	}
	if got := n.AdmitProbe("a"); got != reach.Refuses {
		t.Errorf("a probe got the answer %v, want a refusal", got)
	}
	if got, want := n.Links(), []reach.Link{{Peer: "a", State: reach.Down, For: 200 * ms, Calling: true}}; !slices.Equal(got, want) {
		t.Errorf("links: %v, want %v", got, want)
	}
	if admitted, _ := n.Admit("b"); !admitted {
		t.Error("a healthy peer was refused")
	}
}

func TestReturningCallerIsNotRefused(t *testing.T) {
	n := newNetwork(t, ms)
	lose(n)
	n.run(10 * time.Second)
	n.hang("a", false)
	n.refusing["a"] = true // it has declared this server down too
	if admitted, held := admit(n); !admitted || held > 10*ms {
		t.Errorf("admitted: %v after %v, want it admitted after one probe", admitted, held)
	}
}

func TestRestartedCallerIsHeldUntilItAnswers(t *testing.T) {
	for _, restarts := range []bool{true, false} {
		n := newNetwork(t, ms)
		reject := func(rejects bool) {
			for _, via := range []string{"", "b", "c"} {
				n.rejected[path{"a", via}] = rejects
			}
		}
		reject(true)
		n.call("a")
		n.until("a", down)
		n.run(time.Second)

		want := 200 * ms // a firewall still rejects this server's connections
		if restarts {
			reject(false)
			n.roundTrip, want = 500*ms, 500*ms
		}
		if admitted, held := admit(n); admitted != restarts || held < want || held > want+60*ms {
			t.Errorf("admitted: %v after %v, want %v after %v", admitted, held, restarts, want)
		}
	}
}

// A server that shuts down closes its listener first, and then makes its last calls.
func TestCallBeforeARestartDoesNotUseUpTheHold(t *testing.T) {
	for downtime := time.Duration(0); downtime < 6*time.Second; downtime += downtime/4 + ms {
		n := newNetwork(t, ms)
		reject := func(rejects bool) {
			for _, via := range []string{"", "b", "c"} {
				n.rejected[path{"a", via}] = rejects
			}
		}
		reject(true)
		n.call("a")
		n.until("a", down)
		if admitted, _ := admit(n); admitted {
			t.Fatal("a peer that rejects connections was admitted")
		}
		n.run(downtime)

		reject(false)
		if admitted, held := admit(n); !admitted {
			t.Errorf("the first call after a downtime of %v was refused after %v", downtime, held)
		}
	}
}

func TestCallJustAfterALostProbeIsNotRefused(t *testing.T) {
	n := newNetwork(t, ms)
	lose(n)
	n.run(5 * time.Second)
	n.Call("a") // starts a round of probes, which are lost
	n.hang("a", false)
	n.silent[path{"a", "b"}], n.silent[path{"a", "c"}] = true, true
	n.AdmitProbe("a")
	if got := n.until("a", direct); got > 60*ms {
		t.Errorf("the peer was back after %v, want one step", got)
	}
}

func TestRefusalLastsUntilThePeerAccepts(t *testing.T) {
	n := newNetwork(t, ms)
	n.refusing["a"] = true
	n.Refused("a")
	n.run(5 * time.Second)
	if got := n.Route("a"); got != refused || len(n.back) > 0 {
		t.Fatalf("route %v and back %v, want the peer to stay refused", got, n.back)
	}
	n.refusing["a"] = false
	n.until("a", direct)

	n.Refused("a")
	if admitted, _ := n.Admit("a"); !admitted || n.Route("a") != direct {
		t.Errorf("after a call from the peer: admitted %v, route %v, want the refusal to end", admitted, n.Route("a"))
	}

	n.Refused("a")
	n.hang("a", true)
	n.until("a", down)
}

func TestAroundPutsNeighborsFirst(t *testing.T) {
	var nodes []ring.Ref
	for i, addr := range []string{"peer", "next", "far", "self", "peer", "after", "last"} {
		nodes = append(nodes, ring.Ref{ID: ring.ID{byte(i)}, Addr: addr})
	}
	slices.Reverse(nodes)
	got := reach.Around("self", "peer", nodes, []string{"far", "peer"}).Addrs
	if want := []string{"next", "last", "after", "far"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestBridgedPeerCanBeABridge(t *testing.T) {
	n := newNetwork(t, ms)
	n.silent[path{"b", ""}], n.silent[path{"b", "a"}] = true, true
	n.call("b")
	n.until("b", via("c"))
	n.hang("a", true)
	n.silent[path{"a", "b"}] = false
	n.call("a")
	n.until("a", via("b"))

	// Only a, which is behind b, still reaches b. That route would be a cycle.
	n.silent[path{"b", "c"}], n.silent[path{"b", "a"}] = true, false
	n.call("b")
	n.until("b", down)
	n.silent[path{"a", "b"}] = true
	if got := n.until("a", down); got > 250*ms {
		t.Errorf("the peer behind a failed bridge was given up after %v, want at most 250ms", got)
	}
}

// If the bridges' pings of a slow peer started searches as early as the first search did, each would start many more.
func TestSearchesDoNotSustainEachOther(t *testing.T) {
	n := newNetwork(t, 300*ms)
	n.Suspect("a")
	n.call("a")
	n.run(time.Minute)
	if n.sent > 0 {
		t.Errorf("a distant peer that another server suspects got %d probes, want none", n.sent)
	}

	n.roundTrip = 700 * ms
	n.call("a")
	n.run(3 * time.Second)
	n.sent = 0
	n.Suspect("a")
	n.call("a")
	n.run(3 * time.Second)
	if n.sent > 1 {
		t.Errorf("a peer that is known to be slow got %d pings and probes, want one ping", n.sent)
	}
}

func TestRefuserThatFallsSilentIsDown(t *testing.T) {
	n := newNetwork(t, ms)
	n.Refused("a")
	n.hang("a", true)
	if got := n.until("a", down); got > 600*ms {
		t.Errorf("the verdict took %v, want at most 600ms", got)
	}
}

func TestRefuserBehindACutLinkIsBridged(t *testing.T) {
	n := newNetwork(t, ms)
	n.Refused("a")
	n.silent[path{"a", ""}], n.silent[path{"a", "b"}] = true, true
	if got := n.until("a", via("c")); got > time.Second {
		t.Errorf("the bridge took %v, want at most 1s", got)
	}
}

// In a large ring, the servers that are asked for a bridge change over time.
func TestSearchProbesThePresentBridge(t *testing.T) {
	n := newNetwork(t, ms)
	n.rejected[path{"a", ""}] = true
	n.call("a")
	n.until("a", via("b"))

	n.bridges = []string{"c"}
	n.rejected[path{"a", "b"}] = true
	n.call("a")
	if got := n.until("a", via("c")); got > ms {
		t.Errorf("the next bridge took %v, want one round trip", got)
	}
}

func TestNeededPeerGetsTheOtherArbitraryBridges(t *testing.T) {
	n := newNetwork(t, ms)
	n.arbitrary = true
	n.silent[path{"a", ""}], n.silent[path{"a", "b"}] = true, true
	n.call("a")
	n.until("a", down)
	n.run(ms)
	n.call("a")
	n.until("a", via("c"))
}
