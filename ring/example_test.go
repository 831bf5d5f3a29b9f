package ring_test

import (
	"fmt"

	"github.com/chordkv/chord/ring"
)

// A fourth node joins a ring of three, and a key gets a new owner. The example needs no network, because a node only
// ever asks another node for its View.
func Example() {
	const r = 2 // length of each successor list
	members := []ring.Ref{{ID: ring.ID{0x20}, Addr: "a"}, {ID: ring.ID{0x60}, Addr: "b"}, {ID: ring.ID{0xa0}, Addr: "c"}}
	nodes := make(map[string]*ring.State) // by address
	for _, m := range members {
		nodes[m.Addr] = ring.NewState(m, r)
		nodes[m.Addr].Ideal(members)
	}
	key := ring.ID{0x70} // the key's position on the ring
	fmt.Println("owner before:", nodes["a"].Route(key, nil).Nodes[0].Addr)

	// Join: the new node copies the successors of the node before it, which is b.
	nodes["d"] = ring.NewState(ring.Ref{ID: ring.ID{0x80}, Addr: "d"}, r)
	fmt.Println("joined:", nodes["d"].Join(nodes["b"].View()))

	// Stabilize: each node asks its successor for a closer node, and notifies the successor that it adopts. One round is
	// enough if the new node goes first and its predecessors follow.
	for _, name := range []string{"d", "b", "a", "c"} {
		n := nodes[name]
		successor := nodes[n.Successor().Addr]
		if closer, ok := n.Closer(successor.View()); ok {
			successor = nodes[closer.Addr]
		}
		n.AdoptSuccessor(successor.View())
		successor.AdoptPredecessor(n.Self())
	}
	var views []ring.View
	for _, n := range nodes {
		views = append(views, n.View())
	}
	fmt.Println("wrong neighbors:", ring.CheckIdeal(views, r))
	fmt.Println("owner after:", nodes["a"].Route(key, nil).Nodes[0].Addr)
	// Output:
	// owner before: c
	// joined: true
	// wrong neighbors: <nil>
	// owner after: d
}

// A Layout predicts how evenly a ring divides its keys when servers choose their IDs as chordd does.
func ExampleLayout() {
	random, chosen := ring.NewLayout(3, 16, nil), ring.NewLayout(3, 16, nil)
	for i := range 5 {
		s := ring.Server{ID: ring.ServerID{byte(1 + i)}, VNodes: 8}
		random.Add(s)
		chosen.Join(s)
	}
	for _, l := range []*ring.Layout{random, chosen} {
		owned, stored := l.Imbalance()
		fmt.Printf("the busiest server owns %.2f times the mean, and the fullest stores %.2f times the mean\n", owned, stored)
	}
	// Output:
	// the busiest server owns 1.69 times the mean, and the fullest stores 1.13 times the mean
	// the busiest server owns 1.12 times the mean, and the fullest stores 1.05 times the mean
}
