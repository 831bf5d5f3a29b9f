package sim

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/reach"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// This file drives a reach.Table in virtual time, as package rpc/internal/peers does in chordd. reach_calls.go applies
// the table's decisions to calls, and reach_probe.go sends its probes. Config.PlainMaintenance disables all of it.

// routes is the reach.Table of one server, and the reach.Network that the table acts through. To keep large simulations
// cheap, a server has routes only while some peer is silent, or has been recently.
type routes struct {
	h     *Host
	table *reach.Table
	peers map[int32]*traffic // the peers that the table has been told of, by host number

	pending   int           // timers and probes of the table
	keepUntil time.Duration // until then, the table may remember a wrong verdict
}

// traffic is the state of the connections to one peer.
type traffic struct {
	received  int64         // responses
	roundTrip time.Duration // 0 until it is measured
}

var _ reach.Network = (*routes)(nil)

// verdictMemory is how long a reach.Table waits longer for a peer that it has wrongly declared down.
const verdictMemory = time.Minute

// routesTo returns the routes of the host's server, after making sure that they know a peer.
func (h *Host) routesTo(peer *Host) *routes {
	t := h.routes
	if t == nil {
		t = &routes{h: h, peers: make(map[int32]*traffic)}
		t.table = reach.New(reach.Ring{Member: t.member, Bridges: t.bridges, Lost: t.lost, Back: t.back})
		t.table.Attach(t)
		h.routes = t
	}
	if t.peers[peer.number] == nil {
		t.peers[peer.number] = new(traffic)
		if h.Ready() { // a real server has measured the round trip in earlier calls
			t.measure(peer)
		}
	}
	return t
}

// measure tells the table the round trip to a peer. It draws the time once, but repeats it, because the table
// forgets unused peers.
func (t *routes) measure(peer *Host) {
	link := t.peers[peer.number]
	if link.roundTrip == 0 {
		n, a, b := &t.h.w.net, int(t.h.number), int(peer.number)
		link.roundTrip = n.latency.OneWay(a, b, &n.probes) + n.latency.OneWay(b, a, &n.probes)
	}
	t.table.Answered(peer.addr, link.roundTrip)
}

// knows reports whether the host's server knows a peer as a member, or has called it recently.
func (h *Host) knows(peer *Host) bool {
	called := h.routes != nil && h.routes.peers[peer.number] != nil
	return called || slices.Contains(h.process.Known(), peer.addr) || h.w.gossip.lists(peer)
}

// host returns the host at an address that the table has been given.
func (t *routes) host(addr string) *Host {
	number, _ := numberOf(addr)
	return t.h.w.hosts[number]
}

func (t *routes) member(addr string) bool {
	return slices.Contains(t.h.process.Known(), addr) || t.h.w.gossip.lists(t.host(addr))
}

func (t *routes) bridges(peer string) reach.Candidates {
	recent := slices.Clone(t.h.process.Known())
	slices.Reverse(recent)
	return reach.Around(t.h.addr, peer, t.h.w.gossip.nodesAround(t.host(peer)), recent)
}

func (t *routes) lost(peer string) { t.h.Go(func() { t.h.process.HearLost(peer) }) }

func (t *routes) back(peer string) {
	t.keepUntil = t.h.w.now + verdictMemory
	t.h.Go(func() { t.h.process.HearBack(peer) })
}

// Now implements reach.Network.
func (t *routes) Now() time.Duration { return t.h.w.now }

// Grace implements reach.Network. A simulated server is never short of CPU.
func (t *routes) Grace(string) time.Duration { return 0 }

// After implements reach.Network.
func (t *routes) After(d time.Duration, f func()) {
	t.pending++
	t.h.w.schedule(t.h, StepTimer, t.h.truly(d), func() {
		f()
		t.finished()
	})
}

// finished counts a timer or a probe that has ended. A table without either calls all peers directly, like a new one.
func (t *routes) finished() {
	t.pending--
	if t.pending == 0 && t.h.w.now >= t.keepUntil {
		t.h.routes = nil
	}
}

// Traffic implements reach.Network.
func (t *routes) Traffic(addr string) (received int64, waiting bool) {
	peer := t.host(addr)
	return t.peers[peer.number].received, len(t.h.callsTo(peer)) > 0
}

// Ping implements reach.Network.
func (t *routes) Ping(addr string) {
	t.h.Go(func() { _ = t.h.ping(addr) }) // the response counts as traffic
}

// ping makes an ordinary call that the server at addr answers immediately.
func (h *Host) ping(addr string) error {
	ctx, cancel := h.w.withTimeout(context.Background(), h.w.options.Config.RingTimeout)
	defer cancel()
	c, err := h.open(ctx, MethodHello, ring.Ref{Addr: addr})
	if err != nil {
		return err
	}
	defer h.w.done(c)
	return h.w.wait(c)
}

var (
	errDown      = fmt.Errorf("%w: %w: the server is down, or cannot call back", node.ErrUnreachable, node.ErrNotSent)
	errNoWayBack = fmt.Errorf("%w: the server cannot call back", node.ErrUnreachable)
	errAborted   = fmt.Errorf("%w: the server has stopped responding", node.ErrUnreachable)
	errRerouted  = fmt.Errorf("%w: the route has changed: %w", node.ErrUnreachable, context.DeadlineExceeded)
)

// Reset implements reach.Network.
func (t *routes) Reset(addr string, how reach.Ending) {
	for _, c := range t.h.callsTo(t.host(addr)) {
		switch how {
		case reach.Fail:
			t.h.w.abort(c, errAborted)
		case reach.Reroute:
			t.h.w.abort(c, errRerouted)
		case reach.Drain:
			c.cancelTimer()
			c.stopTimer = hostRuntime{t.h}.AfterFunc(reach.DrainTime, func() {
				if c.aborted == nil {
					t.h.w.abort(c, errRerouted)
				}
			})
		}
	}
}

// callsTo returns the calls for which the host's server is waiting on a peer.
func (h *Host) callsTo(peer *Host) (calls []*call) {
	for t := h.tasks; t != nil; t = t.next {
		if c := t.waits; c != nil && c.to == peer.number && c.aborted == nil {
			calls = append(calls, c)
		}
	}
	return calls
}
