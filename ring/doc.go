// Package ring is the core logic of the Chord protocol, without any I/O. It defines identifiers, key ranges ([Arc]) and
// one node's view of the ring, and it makes every decision that depends on that view: which successor and predecessor
// to adopt or drop, how to route a lookup, and which servers replicate a key. As in the papers, a node is one position
// on the ring. A server can host several nodes, which the rest of the documentation calls virtual nodes. A [Layout]
// models a whole ring, and chooses the positions of new servers.
//
// Nothing in this package blocks, reads a clock, uses randomness, takes a lock or starts a goroutine. The input is a
// [View] that a node has received from a peer, and the output is an updated [State] or a [Step]. The same code
// therefore runs in production, in exhaustive model checks, and in simulations of a million nodes.
//
// The protocol is the corrected version from Pamela Zave, "Reasoning about identifier spaces: How to make Chord
// correct" (IEEE TSE 43(12), 2017), cited as [Zave]. Other terms come from Stoica et al., "Chord: a scalable
// peer-to-peer lookup protocol for Internet applications" (IEEE/ACM ToN 11(1), 2003), cited as [ToN].
//
// # The paper in the code
//
// Procedures that send RPCs are in package node/internal/overlay, which calls this package for its decisions. These
// functions implement the procedures in Figs. 5 and 6 of [ToN]:
//
//	create                     NewState                     ring/state.go
//	join                       Node.Join                    node/internal/overlay/join.go
//	find_successor             Walk.findSuccessor           node/internal/overlay/lookup.go
//	find_successor, recursive  Overlay.forward              node/internal/overlay/lookup_recursive.go
//	closest_preceding_node     State.closestPrecedingNodes  ring/route.go
//	stabilize                  Node.stabilizeOnce           node/internal/overlay/stabilize.go
//	notify, sender             Node.notify                  node/internal/overlay/stabilize.go
//	notify, receiver           Node.rectify                 node/internal/overlay/stabilize.go
//	check_predecessor          Node.rectify                 node/internal/overlay/stabilize.go
//	fix_fingers                Node.FixFinger               node/internal/overlay/fingers.go
//
// For comparison, the type ton in model_test.go is the protocol as it was published, without Zave's corrections.
package ring
