package overlay

import (
	"encoding/binary"
	"slices"
	"sort"

	"github.com/chordkv/chord/ring"
)

// ownerTable merges the neighbors of all local nodes into one sorted list, so that a batch of operations can find each
// key's owner with one binary search and no lock. The table is built on first use, and rebuilt after the snapshot of a
// local node has changed.
type ownerTable struct {
	seen  []*Snapshot // the snapshots of the local nodes from which the table was built
	nodes []ring.Ref  // sorted by identifier
	known []bool      // known[i]: a local successor list covers the key range that ends at nodes[i]
}

// OwnerNearby returns the first node at or after id, if a local successor list covers id. Otherwise it returns zero.
// The result is the owner of id, unless the ring has just changed.
func (o *Overlay) OwnerNearby(id ring.ID) ring.Ref {
	t := o.owners.Load()
	current := t != nil && slices.EqualFunc(o.Nodes, t.seen, func(n *Node, s *Snapshot) bool { return n.Snap.Load() == s })
	if !current {
		t = newOwnerTable(o.Nodes)
		o.owners.Store(t)
	}
	prefix := binary.BigEndian.Uint64(id[:]) // nearly always decides, and needs no copies
	i := sort.Search(len(t.nodes), func(i int) bool {
		other := binary.BigEndian.Uint64(t.nodes[i].ID[:])
		return other > prefix || other == prefix && !t.nodes[i].ID.Less(id)
	})
	i %= len(t.nodes)
	if t.known[i] {
		return t.nodes[i]
	}
	return ring.Ref{}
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
		if pred := s.View.Pred; !pred.IsZero() { // a new node may be a predecessor before any local list contains it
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
