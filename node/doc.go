// Package node implements a Chord server, [Process], but leaves network and disk I/O to other packages. A server hosts
// several virtual nodes that share one address and one store. The server depends on [Peers] for RPCs, [Runtime] for
// time, randomness and concurrency, [Store] for records, and [Events] for logs and metrics.
//
// The methods of Process fall into four groups:
//
//   - The embedding program calls Create, Bootstrap, Join, Leave, Do and Lookup.
//   - The transport calls Serve, ServeAll and the counterparts of the [Peers] methods on behalf of other servers.
//   - Gossip calls the methods whose names start with Hear.
//   - Status reports the server's state.
//
// A [Joiner] connects a server to its ring. It joins an existing ring, restarts a ring whose servers were all stopped,
// or bootstraps a new ring with other servers.
//
// This package contains the server's life cycle and API. The packages under node/internal do the work: docs/design.md
// describes each of them, and docs/put.md follows a write through them. Package kv defines and documents the shared
// types, which this package re-exports. Some methods and fields still use the former names Deed for [Promise] and Title
// for [Ballot].
//
// The code follows the ten rules in docs/design.md, most of which internal/lint checks. In short, goroutines, clocks
// and randomness are available only through Runtime, there are no channels, no lock is held during a call to a
// dependency, and code that has blocked must treat any state that it read earlier as stale.
package node
