// Package door contains what Chord's protocol frontends share. A door is a listener for clients of another system:
// package resp implements the Redis protocol, and package memcache the memcached protocol.
//
// A [Server] accepts connections and passes their input to a [Session], which parses commands and executes them through
// [Keys], whichever server owns the keys. A [Batcher] combines the operations of all connections into shared messages.
package door
