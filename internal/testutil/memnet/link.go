package memnet

import (
	"net/netip"
	"sync"
	"time"
)

// Mbit is the unit of [Link.Rate].
const Mbit = 1e6

// Link describes one direction of a network link. The zero value carries any amount of data at once.
//
// Connections share a link's rate equally, and keep its queue full, as TCP does. There is no slow start and no random
// loss, and neither headers nor acknowledgments use bandwidth.
type Link struct {
	Delay time.Duration // one way
	Rate  float64       // bits per second; 0 is unlimited
	Queue time.Duration // how long data waits at a saturated link
	Down  bool          // packets are dropped, so connections stall until the link is up again
}

// Host is a machine in 127.0.0.0/16. A server is on the host whose address it listens on. Clients are on the host
// [Clients], unless they dial with network.WithCaller. Traffic within a host crosses no link.
type Host uint16

// Clients is the host of every caller that does not name its address.
const Clients Host = 1

// Server returns a host for the i-th server of a test, counting from 0.
func Server(i int) Host { return Host(i + 2) }

// Addr returns an address on the host, with an automatic port.
func (h Host) Addr() string { return h.Port(0) }

// Port returns the address of a port on the host.
func (h Host) Port(port uint16) string { return netip.AddrPortFrom(h.ip(), port).String() }

func (h Host) ip() netip.Addr { return netip.AddrFrom4([4]byte{127, 0, byte(h >> 8), byte(h)}) }

// SetUplink sets the link that carries everything that the host sends. Like the other functions that set links, it
// must be called in a [Bubble], and also affects open connections.
func (h Host) SetUplink(l Link) { current.Load().links.set(ends{from: h.ip()}, l) }

// SetDownlink sets the link that carries everything that the host receives.
func (h Host) SetDownlink(l Link) { current.Load().links.set(ends{to: h.ip()}, l) }

// Connect gives every pair of the hosts a link of its own in each direction.
func Connect(l Link, hosts ...Host) {
	for _, from := range hosts {
		for _, to := range hosts {
			current.Load().links.set(ends{from.ip(), to.ip()}, l)
		}
	}
}

// Sent returns the bytes of TCP and UDP payload that the host has sent to other hosts.
func (h Host) Sent() int64 { return current.Load().links.carried(ends{from: h.ip()}) }

// Received is like Sent for the bytes that other hosts have sent to h.
func (h Host) Received() int64 { return current.Load().links.carried(ends{to: h.ip()}) }

// Between returns the bytes that the hosts have sent to each other.
func Between(hosts ...Host) (bytes int64) {
	for _, from := range hosts {
		for _, to := range hosts {
			bytes += current.Load().links.carried(ends{from.ip(), to.ip()})
		}
	}
	return bytes
}

// ends identifies a link. An uplink has no receiver, and a downlink has no sender.
type ends struct{ from, to netip.Addr }

type linkState struct {
	Link
	idle  time.Time // when the queue will be empty
	bytes int64
}

// linkTable holds the links of a network.
type linkTable struct {
	mu     sync.Mutex
	byEnds map[ends]*linkState
}

// find returns a link, which it creates on first use. The caller holds mu.
func (t *linkTable) find(e ends) *linkState {
	if t.byEnds[e] == nil {
		t.byEnds[e] = new(linkState)
	}
	return t.byEnds[e]
}

func (t *linkTable) set(e ends, l Link) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.find(e).Link = l
}

func (t *linkTable) carried(e ends) int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.find(e).bytes
}

// route is the links from one host to another.
type route struct {
	table *linkTable
	links []*linkState
}

func (t *linkTable) route(from, to netip.Addr) route {
	if from == to {
		return route{table: t}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return route{t, []*linkState{t.find(ends{from: from}), t.find(ends{from, to}), t.find(ends{to: to})}}
}

// properties returns the total delay and the lowest rate of the route, and whether any of its links is down.
func (r route) properties() (all Link) {
	r.table.mu.Lock()
	defer r.table.mu.Unlock()
	for _, l := range r.links {
		all.Delay += l.Delay
		all.Down = all.Down || l.Down
		if all.Rate == 0 || l.Rate > 0 && l.Rate < all.Rate {
			all.Rate = l.Rate
		}
	}
	return all
}

// carry queues a packet on the route. It returns the time until the packet arrives, and the time for which the sender
// must pause. A queue therefore exceeds its limit by at most one packet for each connection.
func (r route) carry(bytes int) (transit, pause time.Duration) {
	r.table.mu.Lock()
	defer r.table.mu.Unlock()
	now := time.Now()
	var longest time.Duration
	for _, l := range r.links {
		l.bytes += int64(bytes)
		transit += l.Delay
		if l.Rate > 0 {
			wait := max(l.idle.Sub(now), 0) + time.Duration(float64(bytes)*8*float64(time.Second)/l.Rate)
			l.idle = now.Add(wait)
			longest, pause = max(longest, wait), max(pause, wait-l.Queue)
		}
	}
	return transit + longest, pause
}
