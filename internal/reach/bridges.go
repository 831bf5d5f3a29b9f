package reach

import (
	"slices"

	"github.com/chordkv/chord/ring"
)

// maxBridges limits the servers that one search asks. A server with the default of eight virtual nodes has at most this
// many neighbors.
const maxBridges = 16

// fewBridges is the number of servers that a search asks besides the peer's neighbors, if the ring is too large to ask
// all. The number is small because almost any server can bridge a broken link, and because every server that calls a
// failed peer starts a search of its own.
const fewBridges = 3

// bridges returns the servers to ask for a bridge to p.
//
// A bridge may itself be bridged, in which case the connections nest. Two servers can therefore reach each other
// whenever any chain of working links connects them. Otherwise a server might reach a key's replicas but not its owner,
// and could then neither serve the key nor forward requests to the owner.
func (t *Table) bridges(p *peer) []string {
	if t.crashed(p) {
		return nil
	}
	return t.usable(t.ring.Bridges(p.addr), p)
}

// searchBridges returns the servers that a search asks for a bridge to p. If the candidates are arbitrary servers,
// which are unlikely to know p, it returns only one, because most silent peers have simply stopped. The probes during
// the outage try the other candidates, if there are further calls to p.
//
// A search that another server's search has caused asks only p's neighbors. If each search could involve further
// servers, one failure would spread through the whole ring.
func (t *Table) searchBridges(p *peer) []string {
	candidates := t.ring.Bridges(p.addr)
	if p.silence != nil && p.silence.suspect {
		candidates.Addrs = candidates.Addrs[:len(candidates.Addrs)-candidates.Sampled]
	}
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
	if t.backsOff(p) {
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

// canBridge reports whether the server via can be called by a route that does not lead through p. An empty via stands
// for the direct route, for which the result is true. Every new route must pass this test, so routes never form a
// cycle.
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
	Sampled   int      // how many of the last Addrs are a sample of a large ring
	Arbitrary bool     // Addrs is a small sample, because the peer's neighbors are unknown, as without gossip
}

// Around returns the candidates for a bridge from the server self to peer. First come the servers whose virtual nodes
// are adjacent to the peer's in nodes. They are followed by the servers in others, or by the first few of those if the
// list is long. Around sorts nodes in place.
//
// A peer's neighbors are its best bridges. They certainly know that the peer is a member of the ring. If the peer has
// failed, they are also the servers that most need to find out, because they take over its keys.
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
	return Candidates{Addrs: append(around, others[:fewBridges]...), Sampled: fewBridges, Arbitrary: len(around) == 0}
}
