// Package peers sends a server's RPCs to other servers: [Peers] implements node.Peers over the network. It keeps one
// link per address, which connects on first use and closes when idle. The links take turns to connect. Package internal/reach decides whether a server
// is called directly, through a bridge, or not at all.
//
// # Invariants
//
//   - All connections of a remote take the same route. When the route changes, the remote is replaced.
//   - Only a unary RPC is retried, at most once, and only if a change of the route has ended it. Batched calls are
//     never retried here, because only the caller knows whether a write may be sent twice.
//   - An error wraps wire.ErrNotSent only if no attempt can have reached the peer.
//   - Borrow, which only reads, is exempt from the previous two rules. It first tries a connection of its own.
//   - Nothing is dialed or sent under Peers.mu, so a slow peer cannot delay the calls to other peers.
//
// # Files
//
// Start reading at ask in unary.go.
//
//   - peers.go keeps the table of remotes, and remote.go holds the connections to one server.
//   - unary.go has the unary RPCs, including those of ring maintenance. replica.go has the RPCs on records and ballots,
//     and ops.go forwards client operations. callbacks.go has the forms of the frequent RPCs that do not block.
//   - routes.go and bridge.go carry out the decisions of package reach. relaying.go calls guests through their relays.
//   - assemble.go finds the other servers of a new ring. borrow.go copies the writes of offline peers.
package peers
