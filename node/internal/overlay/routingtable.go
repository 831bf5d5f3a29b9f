package overlay

import (
	"slices"

	"github.com/chordkv/chord/ring"
)

// Roster is the nodes of other processes that are said to be alive, by identifier. If it has the whole ring, as
// gossip makes it, a lookup asks the owner at once [Gupta, Liskov, Rodrigues, NSDI 2004]; if it has a part, its
// nodes are more fingers. It may be as wrong as any hearsay: a lookup ends only at a node that says itself that it
// is the owner.
type Roster struct {
	nodes   []ring.Ref
	outside int // nodes without room, less those dead since; wrong if a node, or its death, is reported twice
}

// rosterAnswer is how many nodes the roster names at a time: the one that is wanted, and some to fall back on.
const rosterAnswer = 4

// find returns the index of the node with an identifier, or the one where it would be.
func (r *Roster) find(id ring.ID) (at int, found bool) {
	return slices.BinarySearchFunc(r.nodes, id, func(n ring.Ref, id ring.ID) int { return n.ID.Compare(id) })
}

// add takes in the nodes of a process while the roster has fewer than room. One that it has already may have another
// address.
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

// drop removes nodes that are said to be dead, unless they are said to be at another address by now.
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

// Owners returns the node that owns id and some that follow it; none if the roster is known to lack a node.
func (r *Roster) Owners(id ring.ID) []ring.Ref { return r.Following(id, rosterAnswer) }

// Following is Owners for n nodes.
func (r *Roster) Following(id ring.ID, n int) []ring.Ref {
	if r.outside > 0 {
		return nil
	}
	at, _ := r.find(id)
	return r.from(at, 1, n)
}

// after returns some nodes after id, the closest first. Unlike Owners, it also answers if the roster is incomplete.
func (r *Roster) after(id ring.ID) []ring.Ref {
	at, _ := r.find(id.Next())
	return r.from(at, 1, rosterAnswer)
}

// preceding returns some nodes before id, the closest first.
func (r *Roster) preceding(id ring.ID) []ring.Ref {
	at, _ := r.find(id)
	return r.from(at-1, -1, rosterAnswer)
}

// from returns n nodes from the index at on: clockwise if direction is 1, counterclockwise if it is -1.
func (r *Roster) from(at, direction, n int) []ring.Ref {
	size := len(r.nodes)
	nodes := make([]ring.Ref, min(size, n))
	for i := range nodes {
		nodes[i] = r.nodes[(at+i*direction+size)%size]
	}
	return nodes
}
