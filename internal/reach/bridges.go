package reach

import (
	"slices"

	"github.com/chordkv/chord/ring"
)

// maxBridges limits the servers that one search asks. A server with the default of eight virtual nodes has at most this
// many neighbors.
const maxBridges = 16

// fewBridges is the number of servers besides the peer's neighbors that a search asks in a ring that is too large to
// ask all. Nearly any server can bridge a cut link, and every server that calls a failed peer starts a search.
const fewBridges = 3

// bridges returns the servers to ask for a bridge to p.
//
// A bridge may itself be bridged, in which case the connections nest. Any servers that some chain of links connects
// thus reach each other. Otherwise a server could reach the replicas of a key but not its owner, and would neither
// serve the key nor leave it to that owner.
func (t *Table) bridges(p *peer) []string { return t.usable(t.ring.Bridges(p.addr), p) }

// searchBridges returns the servers that a search asks for a bridge to p. Most silent peers have simply stopped, so a
// search asks only one server if all are unlikely to know p. The others are asked later, if p is still needed.
func (t *Table) searchBridges(p *peer) []string {
	candidates := t.ring.Bridges(p.addr)
	found := t.usable(candidates, p)
	if candidates.Arbitrary && len(found) > 1 {
		return found[:1]
	}
	return found
}

// usable returns the candidates that can be asked for a bridge to p.
func (t *Table) usable(candidates Candidates, p *peer) []string {
	if neverBridge.on() {
		return nil
	}
	limit := maxBridges
	if t.congested() {
		limit = fewBridges
	}
	var found []string
	for _, addr := range candidates.Addrs {
		if len(found) == limit {
			break
		}
		if t.canBridge(addr, p) && !slices.Contains(found, addr) {
			found = append(found, addr)
		}
	}
	return found
}

// canBridge reports whether the server via can be called, by a route that does not lead through p. It is true if via is
// empty. Every new route must pass this test, so routes never form a cycle.
func (t *Table) canBridge(via string, p *peer) bool {
	for b := t.peers[via]; b != nil; b = t.peers[b.route.Via] {
		if b == p || !b.route.State.Usable() {
			return false
		}
	}
	return true
}

// reset discards the connections to p, and with them the connections that p carries as a bridge.
func (t *Table) reset(p *peer, how Ending) {
	for _, bridged := range t.indirect() {
		if bridged.route != routeVia(p.addr) {
			continue
		}
		if how == Fail {
			t.failed(bridged)
		} else {
			t.reset(bridged, Reroute)
		}
	}
	t.net.Reset(p.addr, how)
}

// Candidates are servers that may reach a peer.
type Candidates struct {
	Addrs     []string // the best first
	Arbitrary bool     // they are a few of many servers, and the peer's position is unknown, as it is without gossip
}

// Around returns the servers whose virtual nodes are next to the peer's among the given nodes, followed by the servers
// in others, or by the first few of them if they are many. It leaves out the server self, and sorts nodes.
//
// A peer's neighbors are its best bridges. They certainly know that it is a member, and if the peer has failed, they
// are the servers that must find out, because they take over its keys.
func Around(self, peer string, nodes []ring.Ref, others []string) Candidates {
	slices.SortFunc(nodes, func(a, b ring.Ref) int { return a.ID.Compare(b.ID) })
	var around []string
	for i, n := range nodes {
		if n.Addr == peer {
			around = append(around, nodes[(i+1)%len(nodes)].Addr, nodes[(i+len(nodes)-1)%len(nodes)].Addr)
		}
	}
	useless := func(addr string) bool { return addr == self || addr == peer }
	others = slices.DeleteFunc(slices.Clone(others), useless)
	around = slices.DeleteFunc(around, useless)
	if len(others) <= maxBridges {
		return Candidates{Addrs: append(around, others...)}
	}
	return Candidates{Addrs: append(around, others[:fewBridges]...), Arbitrary: len(around) == 0}
}
