// Package node implements a Chord server, [Process], but leaves network and disk I/O to other packages. A server hosts
// several virtual nodes that share one address and one store. The server depends on [Peers] for RPCs, [Runtime] for
// time, randomness and concurrency, [Store] for records, and [Events] for logs and metrics.
//
// The methods of Process fall into four groups:
//
//   - The embedding program calls Create, Bootstrap, Join, Leave, Do and Lookup.
//   - The network layer delivers incoming RPCs. It calls Serve, ServeAll and the handler of each [Peers] method.
//   - The gossip layer reports membership changes through the methods whose names start with "Hear".
//   - Status reports the server's state.
//
// A [Joiner] connects a server to its ring. It joins an existing ring, restarts a ring whose servers were all stopped,
// or bootstraps a new ring with other servers.
//
// This package contains the server's life cycle and API. The packages under node/internal do the work: docs/design.md
// describes each of them, and docs/internals/request-path.md follows a write through them. Package kv defines and
// documents the shared types, which this package re-exports. Some methods and fields still use the former names Deed
// for [Promise] and Title for [Ballot].
//
// The code follows the ten rules in docs/design.md, most of which internal/lint checks. In short, the code uses
// goroutines, clocks and randomness only through Runtime, and uses no channels. It never holds a lock while it calls
// one of the four interfaces above. After a blocking call, it assumes that any state that it read earlier may have
// changed.
package node
