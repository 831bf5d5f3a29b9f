// Package overlay runs the Chord protocol for a server's virtual nodes. It sends the RPCs, sets the timers and takes
// the locks, and it leaves the decisions to package ring. It knows nothing about records or ballots.
//
// As in the papers, "node" means one position on the ring, which is a virtual node. A local node is one that this
// server hosts. The package comment of ring defines the citations [ToN] and [Zave], states Zave's invariant, and has a
// table from the paper's procedures to the functions here.
//
// A comment that names a mutant refers to a deliberate bug that disables the rule in question, so that a test can show
// what goes wrong without the rule. The mutant serve-early, for example, is the constant ServeEarly in package mutant.
// Package ring has further mutants. "Mutant a, with b" means that the fault appears only if both mutants are enabled. A
// comment that starts with "Bound:" explains why a loop terminates.
//
// # Invariants
//
// [Zave] treats "read a peer's state and update this node's state" as one atomic step. In a real server, an RPC
// separates the two, and other tasks run in between. The following rules keep the proof applicable:
//
//   - A node adopts a closer successor or predecessor only after that node has responded to an RPC. Gossip,
//     notifications and other nodes' pointers only suggest which node to call. The one exception is the first
//     predecessor of a node that was alone; see ring.State.AdoptSuccessor.
//   - A successor list is always copied from a single response, never assembled from several.
//   - The protocol changes a node's neighbors only through Node.change, with a compare-and-set on ring.State. A stale
//     response therefore cannot replace a closer neighbor.
//   - A node runs one round of stabilization at a time, and one rectify task at a time.
//   - A joining node serves only after both of its neighbors point to it.
//   - No lock is held during an RPC, and RPC handlers never block.
//
// A lookup result can be out of date as soon as it is returned, and two nodes can claim the same key during a
// partition. The ring only proposes owners. The elections in package owner decide which node may serve a key.
//
// # Files
//
// State:
//
//	overlay.go           Overlay, the server's part of the ring
//	state.go             Node, one virtual node, and all methods that take its lock
//	state_contacts.go    what the server knows about other servers, and all methods that take that lock
//	addresses.go         the bounded list of recently seen servers
//	routingtable.go      Roster, the routing table that gossip fills
//	ownertable.go        the local successor lists, merged for batches of operations
//
// Maintenance:
//
//	join.go              join
//	stabilize.go         stabilize, notify and rectify
//	change.go            what follows a change of a node's neighbors
//	fingers.go           fix_fingers
//	heal.go              merging rings that have split
//	gossip.go            reactions to gossip
//	proximity.go         choosing fingers and replicas by latency
//	coordinates.go       network coordinates of other servers
//	scramble.go          arbitrary ring states, for tests
//
// Lookups:
//
//	lookup.go            find_successor and its loop
//	lookup_local.go      the first step, which uses only local state
//	lookup_leads.go      which node to ask next, including the use of gossip
//	lookup_failures.go   slow nodes, dead nodes and restarts
//	lookup_confirm.go    confirming the owner
//	lookup_recursive.go  recursive lookups
//	lookup_variants.go   routing variants for the simulator
//
// RPCs:
//
//	call.go              outgoing RPCs, and the reaction to a failed RPC
//	handlers.go          incoming RPCs
package overlay
