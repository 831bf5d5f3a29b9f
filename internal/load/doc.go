// Package load keeps a server from starting more work than it can finish in time.
//
// Delay makes an operation more expensive: it times out, is sent again, and makes its owner look for earlier attempts. A
// server that starts everything therefore finishes almost nothing. An [Admission] limits the work of clients that is in
// flight, and lets the rest wait where waiting costs nothing.
//
//   - The limit follows the measured latency (limit.go), because capacity depends on the commands and the network.
//   - Waiting clients take turns, and the one that has had the least goes first (queue.go).
//   - A client whose work finishes quickly is not at the bottleneck, so it passes the queue (admission.go).
//   - A request is refused only if it can no longer finish in time. All such limits are in wait.go.
//   - Large commands wait for each other in a lane of their own, and execute in parts (bulk.go).
//   - A [Pipeline] applies this to a connection that executes its commands in runs. After it has refused a write, it
//     keeps the later ones from overtaking it (order.go).
//
// Work is admitted once, at the server to which the client sends it, and keeps its room while it is forwarded and
// retried. A slow owner therefore lowers the limits of the servers that forward to it. Requests between servers never
// wait, because two servers could otherwise wait for each other. See docs/decisions/0064-admission.md.
//
// A [Lateness] measures how late the process runs, so that failure detectors can tell a busy server from a dead one.
package load
