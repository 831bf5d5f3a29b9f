// Package server handles RPCs from servers, clients and operators, and executes them on a [Processor], normally a
// node.Process. Package gate handles authentication, and the Processor handles ownership.
//
// # Invariants
//
//   - When the server shuts down gracefully, it replies to every batched call that has started before it ends the
//     stream. The caller can then treat the calls without a reply as not applied.
//   - The memory for requests in flight and for unread responses is limited. At a limit, the server stops reading the
//     stream, and flow control slows the caller down.
//   - Requests from other servers do not count toward the load limit of clients, and ReplicaService has its own limit
//     on unread responses. Otherwise two overloaded servers could each wait for the other.
//   - A panic in a handler fails only the calls that the handler was executing.
//
// # Files
//
// Start reading at NewServer in server.go, and then follow a put from kvService.Batch.
//
//   - Each service has a file named *_service.go. AdminService continues in admin_status.go and admin_repair.go, and
//     target.go checks that its RPCs have reached the intended server.
//   - kv_batch.go, replica_batch.go and replica_fetch.go have the Batch methods, which carry most of the traffic.
//     batch_stream.go reads their calls, replies.go batches their replies, and framed.go serves them without HTTP/2.
//   - intercept.go wraps every RPC, and reachability.go refuses servers that cannot be called back.
//     format_service.go also refuses servers that cannot read the ring's data format.
//   - kv_admission.go makes the operations of clients wait while the server is overloaded.
//   - window.go limits the calls in flight per stream, account.go per client, and requestbytes.go for all. unread.go
//     limits unread responses. transfer.go and largereplies.go limit large programs and their replies.
//   - plainrequests.go and plainreplies.go charge the messages of plain gRPC clients before they take memory.
//     plaincharges.go has the budgets for requests, and plainmemory.go keeps a stalled client from blocking the others.
//   - kv_txn.go limits the operations in the transactions of clients.
//   - kv_watch.go serves the watch of a key, and forwards it if the client does not find the owner itself.
//     watchlimits.go limits the number of watches.
//   - list.go lists keys for scans, revocations.go keeps the revocation list, and activity.go feeds chord top.
package server
