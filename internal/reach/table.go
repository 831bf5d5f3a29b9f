package reach

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// maxPeers is the size at which a Table forgets the peers that are healthy and idle.
const maxPeers = 8192

// unusedFor is how long a Table keeps a peer that is neither called nor known to be a member.
const unusedFor = 2 * time.Minute

// Table holds the routes from one server to its peers. It is safe for concurrent use.
type Table struct {
	ring     Ring
	net      Network
	unusable atomic.Int32 // peers that are down or refuse calls; while it is 0, Admit takes no lock

	mu         sync.Mutex
	peers      map[string]*peer
	congestion congestion
	swept      time.Duration // when forgetUnused last ran
}

// peer is the state of the link to one server.
type peer struct {
	addr  string
	route Route
	since time.Duration // when the route was set
	used  time.Duration // when the peer was added, or a count of its silence last began
	epoch uint64        // increases with each route change, which cancels the previous route's timers

	roundTrip    time.Duration // 0: the peer has never answered
	doublings    uint8         // how often wrong verdicts have doubled the step
	doubledUntil time.Duration
	slowUntil    time.Duration // until then, searches start later; see slowSearchAfter
	busyUntil    time.Duration // until then, a slow transfer may fill a link on the way; see Busy
	queuedUntil  time.Duration // until then, that link's queue makes the steps long

	reportedDead bool // see Gossiped
	forgotten    bool // Ring.Back is still due; see forgetOutage

	silence      *silence // nil while no response is outstanding
	afterFailure *search  // the search that a failed connection attempt has started
	outage       outage   // while the route is not usable

	probes map[string][]func(Answer) // by bridge, the callbacks that share a probe; see Table.probe
}

// New returns a Table in which every peer is called directly. Call Attach before any other method.
func New(ring Ring) *Table {
	return &Table{ring: ring, peers: make(map[string]*peer)}
}

// Attach sets the network that the Table uses.
func (t *Table) Attach(net Network) { t.net = net }

// Call returns the route for a call to a peer, and starts to count the peer's silence. If the call is going to be sent,
// Network.Traffic must already report it as waiting.
func (t *Table) Call(addr string) Route {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.peer(addr)
	if !p.route.State.Usable() {
		t.needed(p)
	} else if p.silence == nil {
		t.listen(p)
	}
	return p.route
}

// Route returns the current route to a peer. Unlike Call, it has no side effects.
func (t *Table) Route(addr string) Route {
	t.mu.Lock()
	defer t.mu.Unlock()
	if p := t.peers[addr]; p != nil {
		return p.route
	}
	return Route{}
}

// Bridges reports whether this server may act as a bridge to addr. It may if addr may be a member of the ring that this
// server calls directly. As a result, only the caller chooses a route, and a bridge carries no connection to a host
// outside the ring, because it first greets the destination.
func (t *Table) Bridges(addr string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.peers[addr]
	if p == nil {
		return t.mayBeMember(addr)
	}
	return p.route.State == Direct && t.member(p)
}

// Links returns the peers that are not called directly, sorted by address.
func (t *Table) Links() []Link {
	t.mu.Lock()
	defer t.mu.Unlock()
	var links []Link
	for _, p := range t.indirect() {
		now := t.net.Now()
		calling := p.route.State == Down && p.outage.calling(now)
		links = append(links, Link{Peer: p.addr, State: p.route.State, Via: p.route.Via, For: now - p.since, Calling: calling})
	}
	return links
}

// peer returns the state of a peer, which it creates if necessary.
func (t *Table) peer(addr string) *peer {
	if p := t.peers[addr]; p != nil {
		return p
	}
	if len(t.peers) >= maxPeers {
		maps.DeleteFunc(t.peers, func(_ string, p *peer) bool { return p.route.State == Direct && p.silence == nil })
	}
	now := t.net.Now()
	if now-t.swept >= unusedFor {
		t.forgetUnused(now)
	}
	p := &peer{addr: addr, used: now}
	t.peers[addr] = p
	return p
}

// forgetUnused removes the peers that appear to have left the ring.
func (t *Table) forgetUnused(now time.Duration) {
	t.swept = now
	maps.DeleteFunc(t.peers, func(addr string, p *peer) bool {
		idle := p.route.State == Direct && p.silence == nil && now-max(p.used, p.since) >= unusedFor
		return idle && !t.ring.Member(addr)
	})
}

// member reports whether p is a server of the ring. Other addresses, such as seeds that have never answered, get no
// verdict, so that their callers see the real error.
func (t *Table) member(p *peer) bool { return p.roundTrip > 0 || t.mayBeMember(p.addr) }

func (t *Table) mayBeMember(addr string) bool {
	return t.ring.Member(addr) || t.ring.MayJoin != nil && t.ring.MayJoin(addr)
}

// indirect returns the peers that are not called directly. They are sorted, so that simulations are deterministic.
func (t *Table) indirect() []*peer {
	var found []*peer
	for _, p := range t.peers {
		if p.route.State != Direct {
			found = append(found, p)
		}
	}
	slices.SortFunc(found, func(a, b *peer) int { return strings.Compare(a.addr, b.addr) })
	return found
}

// setRoute changes the route, and cancels whatever the previous route had scheduled.
func (t *Table) setRoute(p *peer, route Route) {
	was, is := p.route.State.Usable(), route.State.Usable()
	if was && !is {
		t.unusable.Add(1)
	} else if is && !was {
		t.unusable.Add(-1)
	}
	p.route, p.forgotten = route, false
	p.since = t.net.Now()
	p.silence, p.afterFailure = nil, nil
	p.epoch++
}

// after runs f under the lock after d, unless the route to p has changed by then.
func (t *Table) after(p *peer, d time.Duration, f func()) {
	epoch := p.epoch
	t.net.After(d, func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		if p.epoch == epoch {
			f()
		}
	})
}
