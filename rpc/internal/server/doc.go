// Package server handles RPCs from servers, clients and operators, and executes them on a [Processor], normally a
// node.Process. Each service has its own file. The Batch methods, which carry most of the traffic, are in kv_batch.go
// and replica_batch.go, and framed.go accepts their streams without HTTP/2. Limits on calls in flight and on unread
// responses are in window.go, load.go and unread.go.
//
// Package gate handles authentication, and the Processor handles ownership. Start reading at NewServer, then follow a
// put from kvService.Batch.
package server
