package overlay

import (
	"slices"

	"github.com/chordkv/chord/ring"
)

// Roster is the routing table: the nodes of the other servers that gossip reports as alive, sorted by identifier. If
// the table is complete, a lookup asks the owner directly [Gupta, Liskov, Rodrigues, NSDI 2004]. If it is incomplete,
// its nodes serve as additional fingers. Errors in the table only cost hops, because a lookup ends only when the owner
// has confirmed the result.
type Roster struct {
	nodes []ring.Ref
	// outside counts the live nodes for which the table had no room. The count is wrong if gossip reports such a node,
	// or its failure, twice.
	outside int
}

// rosterAnswer is the number of nodes that the table returns: the best one and a few fallbacks.
const rosterAnswer = 4

// find returns the index of the node with the given identifier, or the index at which it would be inserted.
func (r *Roster) find(id ring.ID) (at int, found bool) {
	return slices.BinarySearchFunc(r.nodes, id, func(n ring.Ref, id ring.ID) int { return n.ID.Compare(id) })
}

// add inserts a server's nodes while the table is below its capacity. For a node that is already in the table, it
// updates the address.
func (r *Roster) add(nodes []ring.Ref, capacity int) {
	for _, n := range nodes {
		at, found := r.find(n.ID)
		switch {
		case found:
			r.nodes[at] = n
		case len(r.nodes) < capacity:
			r.nodes = slices.Insert(r.nodes, at, n)
		default:
			r.outside++
		}
	}
}

// drop removes nodes that gossip reports as dead. It keeps a node that has since been reported at another address.
func (r *Roster) drop(nodes []ring.Ref) {
	for _, n := range nodes {
		switch at, found := r.find(n.ID); {
		case !found:
			r.outside = max(0, r.outside-1)
		case r.nodes[at] == n:
			r.nodes = slices.Delete(r.nodes, at, at+1)
		}
	}
}

// Owners returns the presumed owner of id and a few of its successors. It returns nil if the table is known to be
// incomplete.
func (r *Roster) Owners(id ring.ID) []ring.Ref { return r.Following(id, rosterAnswer) }

// Following is like Owners, but returns up to n nodes.
func (r *Roster) Following(id ring.ID, n int) []ring.Ref {
	if r.outside > 0 {
		return nil
	}
	at, _ := r.find(id)
	return r.from(at, 1, n)
}

// after returns a few nodes after id, the closest first. Unlike Owners, it also works if the table is incomplete.
func (r *Roster) after(id ring.ID) []ring.Ref {
	at, _ := r.find(id.Next())
	return r.from(at, 1, rosterAnswer)
}

// preceding returns some nodes before id, the closest first.
func (r *Roster) preceding(id ring.ID) []ring.Ref {
	at, _ := r.find(id)
	return r.from(at-1, -1, rosterAnswer)
}

// from returns up to n consecutive nodes, starting at the given index. It goes clockwise if direction is 1, and
// counterclockwise if direction is -1.
func (r *Roster) from(at, direction, n int) []ring.Ref {
	size := len(r.nodes)
	nodes := make([]ring.Ref, min(size, n))
	for i := range nodes {
		nodes[i] = r.nodes[(at+i*direction+size)%size]
	}
	return nodes
}

// Presumed returns the virtual nodes whose servers store the keys at id according to gossip, starting with the owner.
// It returns nil if this server knows that its list of virtual nodes is incomplete.
func (o *Overlay) Presumed(id ring.ID) (group []ring.Ref) {
	owner, ok := o.PresumedView(id)
	if !ok {
		return nil
	}
	return owner.Group(o.Config.Replicas)
}

// PresumedView returns the owner of id and its successor list according to gossip. ok is false if Presumed returns nil.
func (o *Overlay) PresumedView(id ring.ID) (owner ring.View, ok bool) {
	most := 1 + o.Config.Successors
	nodes := o.Contacts.Consult(func(r *Roster, id ring.ID) []ring.Ref { return r.Following(id, most) }, id)
	if len(nodes) == 0 {
		return ring.View{}, false
	}
	for _, n := range o.Nodes {
		nodes = append(nodes, n.Self)
	}
	slices.SortFunc(nodes, func(a, b ring.Ref) int { return ring.Distance(id, a.ID).Compare(ring.Distance(id, b.ID)) })
	return ring.View{Self: nodes[0], Succs: nodes[1:min(most, len(nodes))]}, true
}

// stableRounds is the number of stabilization rounds without a change after which a node's neighbors count as stable.
const stableRounds = 4

// Stable reports whether background tasks may rely on the routing table instead of polling other servers. They may if
// the table is complete, and the ring around this server has shown no recent change or failure.
//
// A peer-to-peer ring never counts as stable. Its polls find a dead server seconds before gossip does, and the keys
// survive only if each replica is replaced before the next ones fail.
func (o *Overlay) Stable() bool {
	if o.Config.PeerToPeer || o.Config.PlainMaintenance || !o.Contacts.rosterComplete() {
		return false
	}
	changed := slices.ContainsFunc(o.Nodes, func(n *Node) bool { return n.rounds.Load() < stableRounds })
	return !changed && len(o.Suspects.All(o.Steady())) == 0
}
