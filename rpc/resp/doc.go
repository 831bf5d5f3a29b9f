// Package resp is the frontend for Redis clients. It parses RESP2 and RESP3, keeps the state of each connection, runs
// commands against the ring, and replies as Redis does. [New] returns a [Door], which opens a session for each
// connection of a [door.Server].
//
// Package internal/redis implements the effect of each command on a value. This package turns commands into operations
// on the ring:
//
//   - A read of a string is sent as a single operation. A write that needs no prior read, such as SET or INCR, is also
//     a single operation (pipeline.go, flush.go).
//   - Commands on collections, transactions and scripts are grouped into programs, by key or by hash tag (plan.go,
//     atomic.go, multi.go). A program is sent to the owner of its keys (dispatch.go), which executes it with the
//     runner of its own Door (runner.go).
//   - A long pipeline needs few round trips, because its commands and transactions run together (runlength.go,
//     joinedexec.go, wide.go). Those that turn out to be too large or too slow for that run again (overflow.go).
//     MULTI, EXEC and SELECT keep the commands on their two sides in order (order.go).
//   - While some server cannot run programs, the receiving server runs them with [door.Keys.CompareAndSet].
//   - Blocking commands wait on the receiving server, and only their attempts are programs (blocking.go,
//     waitqueues.go, rounds.go). They are served before later commands (precedence.go, turns.go).
//   - An event loop of the door.Server begins and ends the most common commands without blocking. The connection's
//     goroutine continues whatever the loop cannot finish (async.go).
//   - Keyspace notifications (keyevents.go) and CLIENT TRACKING (tracking.go) read the owners' change feeds.
//
// The supported commands are listed at https://github.com/chordkv/chord/blob/main/docs/redis.md#commands. That list is
// generated from the table in command.go.
package resp
