// Package hyperloglog reads and writes HyperLogLogs in the string format of Redis. It does not know about commands.
//
// A value has a header of 16 bytes, followed by 16,384 registers:
//
//	"HYLL" | encoding (0 dense, 1 sparse) | 3 unused bytes | cached count (8 bytes, little-endian) | registers
//
// The highest bit of the cached count means that the count is stale. The dense encoding packs the registers into 6 bits
// each, least significant bits first. The sparse encoding is a sequence of runs of equal registers:
//
//	00nnnnnn             n+1 zeros
//	01nnnnnn nnnnnnnn    n+1 zeros
//	1vvvvvnn             n+1 registers with the value v+1
//
// The same registers have many sparse encodings. This package chooses the one that Redis with its default settings
// chooses after the same updates, so that both produce the same bytes.
package hyperloglog
