// Package codec encodes a batch of records, for a snapshot file and for the RPC that restores it. Package snapshot
// documents the encoding. Old files must stay readable, so the encoding never changes within a version of that format.
package codec
