package reach_test

import (
	"cmp"
	"slices"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/reach"
)

// network is the surroundings of one Table, in virtual time. The ring has the peers a, b and c.
type network struct {
	*reach.Table
	t         *testing.T
	now       time.Duration
	timers    []timer
	roundTrip time.Duration
	handshake time.Duration // how much longer a probe takes than a check
	grace     time.Duration
	bridges   []string
	arbitrary bool
	sampled   int

	silent   map[path]bool // paths that drop everything
	rejected map[path]bool // paths on which connections fail at once
	blocked  map[path]bool // paths that drop only new connections
	refusing map[string]bool
	waiting  map[string]bool
	received map[string]int64

	sent       int // pings, probes and checks
	bridged    int // probes through a bridge
	resets     []reach.Ending
	lost, back []string
}

type path struct{ peer, via string }

type timer struct {
	at time.Duration
	f  func()
}

var members = []string{"a", "b", "c"}

func newNetwork(t *testing.T, roundTrip time.Duration) *network {
	n := &network{
		t: t, now: time.Hour, roundTrip: roundTrip, bridges: members, silent: map[path]bool{}, rejected: map[path]bool{},
		refusing: map[string]bool{}, waiting: map[string]bool{}, received: map[string]int64{},
	}
	n.Table = reach.New(reach.Ring{
		Member: func(addr string) bool { return slices.Contains(members, addr) },
		Bridges: func(string) reach.Candidates {
			return reach.Candidates{Addrs: n.bridges, Sampled: n.sampled, Arbitrary: n.arbitrary}
		},
		Lost: func(peer string) { n.lost = append(n.lost, peer) },
		Back: func(peer string) { n.back = append(n.back, peer) },
	})
	n.Attach(n)
	for _, peer := range members {
		n.Answered(peer, roundTrip)
	}
	return n
}

func (n *network) Now() time.Duration { return n.now }

func (n *network) Grace(string) time.Duration { return n.grace }

func (n *network) After(d time.Duration, f func()) {
	n.timers = append(n.timers, timer{n.now + d, f})
	slices.SortStableFunc(n.timers, func(a, b timer) int { return cmp.Compare(a.at, b.at) })
}

func (n *network) Traffic(peer string) (int64, bool) { return n.received[peer], n.waiting[peer] }

func (n *network) Ping(peer string) {
	n.sent++
	n.After(0, func() { n.call(peer) })
}

func (n *network) Probe(peer, via string, timeout time.Duration, done func(reach.Answer)) {
	if via != "" {
		n.bridged++
	}
	if n.blocked[path{peer, via}] {
		n.After(timeout, func() { done(reach.NoAnswer) })
		return
	}
	if n.handshake > 0 {
		n.After(n.handshake, func() { n.Check(peer, via, timeout, done) })
		return
	}
	n.Check(peer, via, timeout, done)
}

func (n *network) Check(peer, via string, timeout time.Duration, done func(reach.Answer)) {
	n.sent++
	delay, answer := n.roundTrip, reach.Accepts
	switch {
	case n.silent[path{peer, via}]:
		delay, answer = timeout, reach.NoAnswer
	case n.rejected[path{peer, via}]:
		answer = reach.NoAnswer
	case n.refusing[peer]:
		answer = reach.Refuses
	}
	n.After(delay, func() { done(answer) })
}

func (n *network) Reset(peer string, how reach.Ending) {
	n.resets = append(n.resets, how)
	n.waiting[peer] = false
}

// call makes a call that the peer answers immediately, if it arrives.
func (n *network) call(peer string) {
	route := n.Call(peer)
	switch way := (path{peer, route.Via}); {
	case !route.State.Usable() || n.silent[way]:
	case n.rejected[way]:
		n.Failed(peer, route.Via)
	default:
		n.After(n.roundTrip, func() { n.received[peer]++ })
	}
}

// hang makes a peer silent on every path, or ends that.
func (n *network) hang(peer string, hangs bool) {
	for _, via := range append([]string{""}, members...) {
		n.silent[path{peer, via}] = hangs
	}
}

func (n *network) run(d time.Duration) {
	end := n.now + d
	for len(n.timers) > 0 && n.timers[0].at <= end {
		next := n.timers[0]
		n.timers, n.now = n.timers[1:], max(n.now, next.at)
		next.f()
	}
	n.now = end
}

// until runs the network until the route to the peer is want, and returns how long that took.
func (n *network) until(peer string, want reach.Route) time.Duration {
	n.t.Helper()
	began := n.now
	for n.Route(peer) != want {
		if n.now-began > 10*time.Second {
			n.t.Fatalf("the route to %s is %v after 10 s, want %v", peer, n.Route(peer), want)
		}
		n.run(time.Millisecond)
	}
	return n.now - began
}
