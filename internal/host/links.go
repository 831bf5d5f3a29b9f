package host

import (
	"slices"
	"time"

	"github.com/chordkv/chord/internal/host/address"
	"github.com/chordkv/chord/internal/reach"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc/gossip"
)

// newReach returns the table that chooses the route to each peer. The table calls these functions under its lock, so
// those that take locks of the server run in the background.
func (p *process) newReach() *reach.Table {
	view := &gossipView{members: func() []gossip.Member { return p.gossiper.alive() }}
	peer := p.cfg.PeerToPeer || p.options.place.Role.IsGuest() // a new guest has yet to adopt the setting
	return reach.New(reach.Ring{
		// The ring protocol remembers only a few dozen addresses.
		Member: func(addr string) bool {
			return slices.Contains(p.core.Known(), addr) || addr != p.local.Addr && view.lists(addr)
		},
		// Peers must be able to join across a broken link. A member in a home may also have a private address, and finds out
		// only after a peer outside has joined.
		MayJoin: func(addr string) bool { return peer && addr != p.local.Addr && !slices.Contains(p.cfg.Join, addr) },
		Bridges: func(to string) reach.Candidates {
			recent := address.WithoutGuests(p.core.Known()) // a guest reaches no server that its relay does not
			slices.Reverse(recent)
			if peer && !p.core.Ready() {
				recent = append(recent, address.WithoutGuests(p.seeds.Cached())...)
			}
			return reach.Around(p.local.Addr, to, view.positions(), recent)
		},
		Lost: func(addr string) { p.live.Go(func() { p.connectionLost(addr) }) },
		Back: func(addr string) { p.live.Go(func() { p.connectionBack(addr) }) },
	})
}

// connectionLost tells the ring to check on a server that may have crashed.
func (p *process) connectionLost(addr string) {
	if !p.standing.shuttingDown() {
		p.core.HearLost(addr)
		if !p.gossipShowsOldServers() { // the tracker would keep calling a server that has crashed
			p.upgrade.Hint(addr)
		}
		p.missed(addr)
	}
}

// missed stops directing Redis Cluster clients to a server that may have crashed.
func (p *process) missed(addr string) {
	p.directory.Lost(p.standing.life, addr)
}

// connectionBack tells the ring that a server can be called again.
func (p *process) connectionBack(addr string) {
	if !p.standing.shuttingDown() {
		p.core.HearBack(addr)
	}
}

// How long a gossipView reuses its lists. Computing the virtual nodes takes milliseconds in a large ring.
const (
	addrsFor     = time.Second
	positionsFor = 10 * time.Second
)

// gossipView caches what gossip knows about the servers of the ring. The lock of the reach.Table protects it.
type gossipView struct {
	members func() []gossip.Member

	addrs       map[string]bool
	addrsExpire time.Time
	nodes       []ring.Ref
	nodesExpire time.Time
}

// lists reports whether a member has the address.
func (v *gossipView) lists(addr string) bool {
	if now := time.Now(); !now.Before(v.addrsExpire) {
		v.addrs, v.addrsExpire = make(map[string]bool, len(v.addrs)), now.Add(addrsFor)
		for _, m := range v.members() {
			v.addrs[m.Addr] = true
		}
	}
	return v.addrs[addr]
}

// positions returns the virtual nodes of all members.
func (v *gossipView) positions() []ring.Ref {
	if now := time.Now(); len(v.nodes) == 0 || !now.Before(v.nodesExpire) {
		v.nodes, v.nodesExpire = nil, now.Add(positionsFor)
		for _, m := range v.members() {
			v.nodes = append(v.nodes, m.Nodes()...)
		}
	}
	return v.nodes
}
