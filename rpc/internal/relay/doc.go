// Package relay carries connections to guests, which are peers that accept no connections, usually because of NAT.
//
// A guest registers at a few reachable peers, its relays, with a [Listener]. When a caller wants a connection, the
// relay's [Hub] notifies the guest, the guest opens a stream for that connection, and the relay joins that stream to the
// caller's. The guest then serves the stream like an accepted TCP connection. The layers above therefore treat a guest
// like any other server, and TLS runs from end to end.
//
// Between a server and a relay, the streams share two TCP connections: one for ring maintenance and pings, and one for
// bulk data (see link.WithBulk). With only one, a large value on a thin link would make healthy peers look dead.
//
// # Invariants
//
//   - A guest's address follows from its certificate, so a server can register only as itself.
//   - A relay opens no connection to reach a guest. It only uses streams that the guest has opened.
//   - A server asks a relay only for that relay's own guests, so requests cannot travel in a circle. Only a client's
//     request is forwarded, and only once.
//   - A relay's guests, connections and buffered bytes are limited; see limits.go.
//
// # Files
//
//	hub.go       the relay's side: registrations, and calls to guests
//	limits.go    the limits of a relay, and the copying of data within them
//	listener.go  the guest's side: accepting connections
//	choose.go    which relays a guest uses, and where callers look for it
//	dial.go      the caller's side
package relay
