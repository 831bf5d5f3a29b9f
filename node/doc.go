// Package node implements a Chord server, [Process], but leaves network and disk I/O to other packages. A server hosts
// several virtual nodes that share one address and one store. The server depends on [Peers] for RPCs, [Runtime] for
// time, randomness and concurrency, [Store] for records, and [Events] for logs and metrics.
//
// The methods of Process fall into four groups:
//
//   - The embedding program calls Create, Bootstrap, Join, Leave, Do and Lookup.
//   - The network layer delivers incoming RPCs. It calls Serve, Submit and the handler of each [Peers] method.
//   - The gossip layer reports membership changes through the methods whose names start with "Hear".
//   - Status reports the server's state.
//
// A [Joiner] connects a server to its ring. It joins an existing ring, restarts a ring whose servers were all stopped,
// or bootstraps a new ring with other servers.
//
// This package contains the server's life cycle and API. The packages under node/internal do the work: docs/design.md
// shows their layers, and docs/internals/request-path.md follows a write through them. Package kv defines and
// documents the shared types, which this package re-exports. Some methods and fields still use the former names Deed
// for [Promise] and Title for [Ballot].
//
// The code follows the ten rules in docs/design.md, most of which internal/lint checks. In short, the code uses
// goroutines, clocks and randomness only through Runtime, and uses no channels. It never holds a lock while it calls
// one of the four interfaces above. After a blocking call, it assumes that any state that it read earlier may have
// changed.
//
// # Files
//
// The server and its API:
//
//   - process.go: Process, its construction and its shutdown.
//   - operations.go, programs.go: client operations, watches and lookups.
//   - rpc_handlers.go: the handlers of RPCs from other servers.
//   - gossip.go: the handlers of gossip reports.
//   - status.go, clock.go, repair.go, backup.go, eviction.go: what the embedding program needs to operate a server.
//   - aliases.go, errors.go: the names re-exported from package kv. deprecated.go: names kept for compatibility.
//
// Entering a ring:
//
//   - join.go: Create, Bootstrap and Join, which each make one attempt.
//   - joiner.go: the Joiner, which chooses among them and retries. It probes peers with hello.go and survey.go.
//   - bootstrap.go, state_bootstrap.go: how several servers agree to start a ring together.
//   - server_id.go, list_nodes.go: how a new server chooses an ID whose positions balance the ring.
//   - restore.go, restore_sources.go: how servers re-create a ring from their backups.
//   - known_peers.go: saving peer addresses for the next start, and merging a split ring.
//
// Giving up key ranges:
//
//   - leave.go: leaving the ring and handing the data over.
//   - ownership_transfer.go: giving up the ownership of key ranges while remaining their replica.
//   - store_health.go: doing so automatically while the store is full or slow.
//
// The files fingerprint.go, mutants.go and scramble.go are hooks for the simulator.
//
// The package comment of node/internal/serve explains why reads are linearizable and why a retried command takes effect
// once. The package comment of node/internal/owner explains why an election loses no write.
//
// The Chord protocol itself is in node/internal/overlay. The documentation of package ring maps the paper's procedures
// to its functions.
package node
