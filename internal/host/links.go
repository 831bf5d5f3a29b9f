package host

import (
	"slices"
	"time"

	"github.com/chordkv/chord/internal/reach"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc/gossip"
)

// newReach returns the table that chooses the route to each peer. The table calls these functions under its lock, so
// those that take locks of the server run in the background.
func (p *process) newReach() *reach.Table {
	m, view := p.member, &gossipView{members: p.gossiper.alive}
	return reach.New(reach.Ring{
		// The ring protocol remembers only a few dozen addresses.
		Member: func(addr string) bool {
			if m.joinsAsGuest() {
				return true
			}
			return slices.Contains(m.core.Known(), addr) || addr != m.local.Addr && view.lists(addr)
		},
		Bridges: func(peer string) reach.Candidates {
			recent := withoutGuests(m.core.Known()) // a guest reaches no server that its relay does not
			slices.Reverse(recent)
			if m.joinsAsGuest() {
				recent = append(recent, withoutGuests(m.relaying.knownSeeds())...)
			}
			return reach.Around(m.local.Addr, peer, view.positions(), recent)
		},
		Lost: func(addr string) { m.live.Go(func() { m.connectionLost(addr) }) },
		Back: func(addr string) { m.live.Go(func() { m.connectionBack(addr) }) },
	})
}

// connectionBack tells the ring that a server can be called again.
func (m *member) connectionBack(addr string) {
	if !m.shuttingDown() {
		m.core.HearBack(addr)
	}
}

// alive returns the servers that gossip considers alive, or nil if gossip is not running.
func (c *gossiper) alive() []gossip.Member {
	if g := c.running(); g != nil {
		return g.Members()
	}
	return nil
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
