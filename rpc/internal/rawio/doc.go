// Package rawio reads and writes non-blocking sockets without notifying the Go scheduler.
//
// An ordinary system call lets the runtime hand the caller's processor to another thread if the call takes more than
// about 20 µs. A write to a socket often does, although it never blocks, and the hand-offs cost a busy server about a
// tenth of its throughput.
package rawio
