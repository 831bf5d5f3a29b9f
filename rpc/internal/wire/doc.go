// Package wire converts between Go types and protobuf messages, and between Go errors and gRPC statuses. A type X has
// the functions XToProto and XFromProto.
//
// # Invariants
//
//   - All input is untrusted. The FromProto functions validate and bound every incoming message, so that a malformed
//     one cannot crash the server or put an invalid record in its store.
//   - Errors are encoded and decoded with the same table. errors.Is therefore works across the network, and a caller
//     can tell whether a failed call may have taken effect. An unknown error counts as possibly applied.
//   - The handwritten encoders use the format that the .proto files describe, so clients in other languages can use
//     generated code.
//
// # Files
//
// Start reading at convert.go for ring messages, or at ops.go for client operations.
//
//   - convert.go and convert_*.go convert the generated message types.
//   - batch.go, ops.go, program.go, replica.go, parts.go and records.go encode the messages of the Batch methods by
//     hand, with the helpers in fields.go. reuse.go has the pools of their lists.
//   - errors.go has the error table, and convert_error.go applies it to gRPC statuses.
//   - codec.go is the gRPC codec, limits.go has the size limits, and protocol.go the protocol versions.
//   - roundtrip.go and roundtrip_data.go define [Wire], with which the simulator encodes and decodes every call.
package wire
