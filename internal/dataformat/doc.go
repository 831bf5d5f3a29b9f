// Package dataformat defines how a running ring switches between data formats 7, 8 and 9. Format 8 adds the records of
// package redo, and format 9 raises the default size limits; see [Limits]. Each switch is between two adjacent formats,
// and a server that cannot read the newer of them is called old.
//
// Each server saves a [Step] in its data directory and sends it with every RPC. A server that sees a later Step adopts
// it before it handles the RPC, so all servers converge, including one that returns after a long absence. Package
// internal/host/upgrade decides when a ring takes the next Step.
package dataformat
