// Package door contains the code that Chord's protocol frontends share. A frontend, called a door in this API, serves
// clients of another system. Package resp is the frontend for Redis clients, and package memcache is the frontend for
// memcached clients.
//
// A [Server] accepts connections and passes the input of each connection to a [Session]. The Session parses commands
// and executes them through [Keys], which can reach every key in the ring. A [Batcher] combines the operations of all
// connections into batches.
//
// Each connection has a goroutine, on which its session may block (conn.go). On Linux, an idle connection of package
// resp also parks in an event loop, which runs the most common commands without waking that goroutine (eventloop.go).
// The hand-overs between the two are in parking.go, and the operations that no goroutine waits for in deferred.go.
package door
