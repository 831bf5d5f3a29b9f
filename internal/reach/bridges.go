package reach

import (
	"slices"

	"github.com/chordkv/chord/ring"
)

// maxBridges limits the servers that one search asks. A server with the default of eight virtual nodes has at most this
// many neighbors.
const maxBridges = 16

// bridges returns the servers to ask for a bridge to p. This server must call them directly.
func (t *Table) bridges(p *peer) []string {
	if neverBridge.on() {
		return nil
	}
	var found []string
	for _, addr := range t.ring.Bridges(p.addr) {
		if len(found) == maxBridges {
			break
		}
		other := t.peers[addr]
		direct := other == nil || other.route.State == Direct
		if direct && addr != p.addr && !slices.Contains(found, addr) {
			found = append(found, addr)
		}
	}
	return found
}

// Around returns the servers whose virtual nodes are next to the peer's among the given nodes, followed by the servers
// in others. It leaves out the server self, and sorts nodes.
//
// A peer's neighbors are its best bridges. They certainly know that it is a member, and if the peer has failed, they
// are the servers that must find out, because they take over its keys.
func Around(self, peer string, nodes []ring.Ref, others []string) []string {
	slices.SortFunc(nodes, func(a, b ring.Ref) int { return a.ID.Compare(b.ID) })
	var around []string
	for i, n := range nodes {
		if n.Addr == peer {
			around = append(around, nodes[(i+1)%len(nodes)].Addr, nodes[(i+len(nodes)-1)%len(nodes)].Addr)
		}
	}
	return slices.DeleteFunc(append(around, others...), func(addr string) bool { return addr == self || addr == peer })
}
