package overlay

import (
	"slices"

	"github.com/chordkv/chord/ring"
)

// nearby has the nodes around the own ones, by which many operations that come together find their owners. It is made
// anew when an own node sees other neighbors. Processes through which no such operations go have none.
type ownerTable struct {
	seen  []*Snapshot // of the own nodes
	nodes []ring.Ref  // by identifier
	known []bool      // whether nobody is known to be missing between a node and the one before it
}

// OwnerNearby returns the first node from id on if the successor list of an own node covers id; else zero. That is
// where the key at id belongs, unless the ring has just changed.
func (o *Overlay) OwnerNearby(id ring.ID) ring.Ref {
	t := o.owners.Load()
	if t == nil || !t.current(o.Nodes) {
		t = newOwnerTable(o.Nodes)
		o.owners.Store(t)
	}
	i, _ := slices.BinarySearchFunc(t.nodes, id, func(r ring.Ref, id ring.ID) int { return r.ID.Compare(id) })
	i %= len(t.nodes)
	if t.known[i] {
		return t.nodes[i]
	}
	return ring.Ref{}
}

func (t *ownerTable) current(own []*Node) bool {
	for i, n := range own {
		if n.Snap.Load() != t.seen[i] {
			return false
		}
	}
	return true
}

func newOwnerTable(own []*Node) *ownerTable {
	t := &ownerTable{seen: make([]*Snapshot, len(own))}
	for i, n := range own {
		s := n.Snap.Load()
		t.seen[i] = s
		t.nodes = append(t.nodes, n.Self)
		if s.Serving {
			t.nodes = append(t.nodes, s.View.Succs...)
		}
		if pred := s.View.Pred; !pred.IsZero() { // a newcomer may be the predecessor of an own node, and in no list yet
			t.nodes = append(t.nodes, pred)
		}
	}
	slices.SortFunc(t.nodes, func(a, b ring.Ref) int { return a.ID.Compare(b.ID) })
	t.nodes = slices.CompactFunc(t.nodes, func(a, b ring.Ref) bool { return a.ID == b.ID })
	t.known = make([]bool, len(t.nodes))
	for i, n := range own {
		s := t.seen[i]
		if succs := s.View.Succs; s.Serving && len(succs) > 0 {
			covered := ring.Arc{After: n.Self.ID, Through: succs[len(succs)-1].ID}
			for j := range t.nodes {
				t.known[j] = t.known[j] || covered.Contains(t.nodes[j].ID)
			}
		}
	}
	return t
}
