// Package resp is the frontend for Redis clients. It parses RESP2 and RESP3, keeps the state of each connection, runs
// commands against the ring, and replies as Redis does. [New] returns a [Door], which opens a session for each
// connection of a [door.Server].
//
// What commands do to values is implemented in internal/redis. This package decides how they reach the ring:
//
//   - Reads, and writes that need no prior read, such as SET and INCR, are sent as single operations (pipeline.go).
//   - Other commands read the key, compute its new value, and write it if the key has not changed meanwhile. Concurrent
//     commands on one key share that write (keysteps.go, batch.go).
//   - MULTI, scripts and commands such as LMOVE change all keys of one hash tag atomically (txn.go, multi.go).
//
// The supported commands are listed at https://github.com/chordkv/chord/blob/main/docs/redis.md#commands, which is
// generated from the table in command.go.
package resp
