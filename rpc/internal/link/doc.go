// Package link manages outgoing connections, for both servers and clients. A [Link] leads to one server and consists of
// a gRPC connection and separate frames streams (frames.go). Concurrent calls on keys and records are batched into few
// messages (batcher.go), because a unary RPC costs about 25 µs of CPU time and a batched call less than 1 µs. When a
// server hangs, the calls that wait for it fail early (stall.go). In an encrypted ring, a call never reaches a server
// other than the intended one (hosted.go).
//
// The package knows nothing about rings or ownership, and never retries. Start reading at Dial in link.go, then
// batcher.Call.
package link
