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
//
// The key-value store is built on top of this ring. The package comment of node/internal/serve explains its reads and
// retries, and that of node/internal/owner explains its Paxos elections.
//
// # The invariant
//
// Let r be the length of a full successor list. A live node is a principal if no live node's successor list skips over
// it. [Zave] proves that every operation of the protocol preserves two properties:
//
//   - [OneLiveSuccessor]: every live node has a live node in its successor list.
//   - [SufficientPrincipals]: there are at least r+1 principals.
//
// Together they imply that the first live successors form exactly one ring, that this ring is in identifier order, and
// that every live node leads to it. Once joins and failures stop, stabilization makes every successor list and
// predecessor correct. The proof assumes that the ring starts with at least r+1 correctly linked nodes, and that no
// failure breaks either property. Fingers play no part in the proof: a wrong finger only makes lookups slower.
//
// [CheckRing] evaluates these properties. The model checker runs it in every reachable state of small rings, and the
// simulator runs it on the real protocol code.
//
// # Additions to Zave's protocol
//
//   - An operation of [Zave] reads a peer and updates a node in one atomic step. Here the peer's [View] may be stale,
//     so each operation of [State] is a compare-and-set.
//   - Successor lists are not padded after a failure, and rings may have fewer than r+1 nodes; see [State]. The proof
//     does not cover such small rings.
//   - A restarted node may rejoin while its predecessor still lists it; see [State.Join].
//   - A node contacts a closer predecessor before adopting it, and reports changes of its neighbors at once instead of
//     waiting for the next round; see stabilize.go and change.go in node/internal/overlay.
//   - A network partition breaks the proof's assumptions, and can leave several rings. Healing merges them, using only
//     [State.AdoptSuccessor] to change successor lists; see heal.go in node/internal/overlay.
//
// # Files
//
//	id.go, arc.go, block.go  identifiers, key ranges, and the numbering of aligned key ranges
//	ref.go                   references to nodes, views, and the choice of a replica set
//	state.go                 a node's neighbors, and the operations of [Zave]
//	finger.go                the stored finger table and its refresh
//	fingertable.go           the finger table in the paper's 160-row form, for display
//	route.go                 one step of a lookup
//	route_proximity.go       choosing the next hop by latency
//	route_trace.go           where each hop came from, for traces
//	rules.go                 replaceable routing rules, for experiments
//	invariants_node.go       the invariants of one node
//	invariants_ring.go       the invariants of a whole ring
//	placement.go             the mapping from keys to identifiers
//	substitutetag.go         short hash tags that place one key next to another
//	serverid.go              server IDs, from which node identifiers are derived
//	layout.go                each server's share of the keys
//	layout_join.go           choosing server IDs that keep the shares even
//	layout_search.go         rating the candidates for a server ID
//	mutant*.go               deliberate bugs that the tests must detect
package ring
