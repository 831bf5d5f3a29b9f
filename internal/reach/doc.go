// Package reach decides how a server calls each of its peers: directly, through another server, or not at all.
//
// The ring protocol assumes that a server is either reachable by all others or visibly dead. Real networks fail partly,
// so this package makes every network fault look like a crash, or like no fault. It applies three rules:
//
//   - Detection is prompt. A peer that stays silent while calls are waiting is declared down. Calls to it then fail at
//     once, until it answers a probe. Without this rule, every call to a hung server would wait for its own timeout
//     (mutant never-down).
//   - Reachability is transitive. If only another server reaches the peer, that server becomes a bridge, and carries
//     all connections to the peer. Without this rule, one broken link would make two servers disagree with all others
//     about who is alive (mutant never-bridge).
//   - Reachability is symmetric. A server refuses calls from a peer that it cannot call back. Without this rule, a
//     server that can only make calls could keep or take over keys that it cannot serve (mutant admit-all).
//
// These rules affect only availability. Wrongly declaring a peer down costs an election, but loses no data. There are
// no heartbeats: while no call is waiting and every peer is called directly, the package sends nothing.
//
// # Terms
//
// A step is the unit of all waits, about one and a half round trips to the peer. A ping is an RPC on an existing
// connection, and a probe is an RPC on a new connection. A check asks another server to ping the peer. A search probes
// a silent peer directly and through possible bridges. The verdict ends the search: the peer is either bridged or
// declared down. An outage lasts from then until a peer that is down answers again.
//
// # Invariants
//
//   - Routes never form a cycle, although the route to a bridge may cross another bridge; see Table.canBridge.
//   - A timer never runs after the route for which it was set has changed; see Table.after.
//   - A [Table] is a passive state machine. It has no goroutine, clock or randomness of its own, and acts only through
//     a [Network]. Package rpc/internal/peers implements Network with TCP connections, and the simulator with virtual
//     time.
//
// # Files
//
//	table.go       Table, and the state of each peer
//	link.go        the states of a route
//	network.go     the interfaces to the network and to the ring
//	step.go        the length of a step
//	congestion.go  longer steps under overload
//	busy.go        longer steps on a full link
//	silence.go     from silence to a search and a verdict
//	search.go      the probes and checks of a search
//	bridges.go     the choice of bridges
//	probe.go       probing a peer during an outage
//	crash.go       no bridges to a peer that has crashed
//	admit.go       refusing calls from a peer that is down
//	mutant*.go     deliberate bugs that the tests must detect
package reach
