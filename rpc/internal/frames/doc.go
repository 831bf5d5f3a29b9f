// Package frames carries gRPC stream messages without HTTP/2. Each stream has its own connection, on which messages are
// sent in sequence with a length prefix. For small operations, HTTP/2 costs several times as much CPU time as the
// messages themselves, and adds handoffs between goroutines.
//
// A connection starts like any other to the server's port, with a TLS handshake if the ring is encrypted. An HTTP/1.1
// request then names the method, carries the metadata and asks for an Upgrade. The package does not interpret the
// messages. Start reading at [Stream].
package frames
