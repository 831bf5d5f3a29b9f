// Package link manages outgoing connections, for both servers and clients. A [Link] leads to one server and consists of
// a gRPC connection and separate frames streams. Concurrent calls on keys and records are batched into few messages,
// because a unary RPC costs about 25 µs of CPU time and a batched call less than 1 µs. The package knows nothing about
// rings or ownership.
//
// # Invariants
//
//   - A call is sent at most once. Only the caller knows whether a retry is safe.
//   - An error wraps wire.ErrNotSent only if the peer cannot have received the call. Callers take that as proof that a
//     write was not applied, and could otherwise apply the write twice.
//   - In an encrypted ring, a server's call for a virtual node reaches only the server that hosts that node. Otherwise
//     a server that has taken over the address could respond in its place.
//   - A server that hangs fails the batched calls that wait for it, without waiting for their deadlines.
//
// # Files
//
// Start reading at Dial in link.go, and then at batcher.Call.
//
//   - batcher.go queues the calls of blocking callers, and batcher_start.go those with callbacks. batcher_send.go sends
//     them, batcher_stream.go receives the replies, and batcher_timeout.go expires them. batcher_progress.go extends
//     them while bytes move. batcher_share.go spares a connection for light traffic. messages.go adapts a stream to the
//     batcher.
//   - frames.go opens frames streams, and programs.go transfers programs and replies that are too large for a batch.
//   - stall.go detects a server that hangs, and ping.go and keepalive.go detect a single dead connection.
//   - dialing.go limits the attempts to connect, and decides when to give one up.
//   - conn.go resolves names and connects. options.go has the gRPC settings, and route.go lets package peers choose the
//     route of a link's connections. usertimeout_linux.go sets TCP_USER_TIMEOUT.
//   - hosted.go checks the identity of servers. pass.go and passcreds.go have the credentials of clients.
//   - aliases.go reaches a peer at another address if the advertised one fails.
//   - recheck.go resolves a name again if it has led to the wrong server.
//   - greet.go has the RPCs that need no Link: Hello, and joining with a token.
package link
