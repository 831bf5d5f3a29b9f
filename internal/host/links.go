package host

import (
	"slices"
	"time"

	"github.com/chordkv/chord/internal/reach"
	"github.com/chordkv/chord/ring"
)

// newReach returns the table that chooses the route to each peer. The table calls these functions under its lock, so
// those that take locks of the server run in the background.
func (p *process) newReach() *reach.Table {
	m, positions := p.member, &positions{gossiper: p.gossiper}
	return reach.New(reach.Ring{
		Member: func(addr string) bool { return slices.Contains(m.core.Known(), addr) },
		Bridges: func(peer string) []string {
			recent := slices.Clone(m.core.Known())
			slices.Reverse(recent)
			return reach.Around(m.local.Addr, peer, positions.all(), recent)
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

// positionsFor is how long the list of virtual nodes is reused. Computing it takes milliseconds in a large ring.
const positionsFor = 10 * time.Second

// positions caches the virtual nodes of the servers that gossip knows. The lock of the reach.Table protects it.
type positions struct {
	gossiper *gossiper
	nodes    []ring.Ref
	expires  time.Time
}

func (c *positions) all() []ring.Ref {
	g := c.gossiper.running()
	if g == nil || time.Now().Before(c.expires) {
		return c.nodes
	}
	c.nodes, c.expires = nil, time.Now().Add(positionsFor)
	for _, m := range g.Members() {
		c.nodes = append(c.nodes, m.Nodes()...)
	}
	return c.nodes
}
