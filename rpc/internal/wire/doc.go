// Package wire converts between Go types and protobuf messages, and between Go errors and gRPC statuses. It treats all
// input as untrusted: every incoming message is validated and bounded here, and no other package builds a node or ring
// type from a message.
//
// A type X has the functions XToProto and XFromProto. The messages of the Batch methods are encoded without generated
// code, for the reason given in fields.go. The error table in errors.go is used in both directions, so errors.Is works
// across the network and a caller can tell whether a failed call may have taken effect. [Codec] is the gRPC codec, and
// limits.go defines the message size limits.
//
// Start reading at convert.go for ring messages, ops.go for client operations, or [Wire], which round-trips every call.
package wire
