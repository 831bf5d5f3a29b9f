// Package resp is the frontend for Redis clients. It parses RESP2 and RESP3, keeps the state of each connection, runs
// commands against the ring, and replies as Redis does. [New] returns a [Door], which opens a session for each
// connection of a [door.Server].
//
// Package internal/redis implements the effect of each command on a value. This package turns commands into operations
// on the ring:
//
//   - A read is sent as a single operation. A write that needs no prior read, such as SET or INCR, is also a single
//     operation (pipeline.go).
//   - Other commands read the key, compute its new value, and write it if the key has not changed meanwhile.
//     Concurrent commands on one key are combined into a single write (keysteps.go, batch.go).
//   - MULTI, scripts and commands such as LMOVE change several keys atomically if the keys share a hash tag
//     (txn.go, multi.go).
//
// The supported commands are listed at https://github.com/chordkv/chord/blob/main/docs/redis.md#commands. That list is
// generated from the table in command.go.
package resp
