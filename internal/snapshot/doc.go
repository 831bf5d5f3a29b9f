// Package snapshot reads and writes the files of "chord snapshot". Package take gets the records from a ring, and
// package restore loads them into another.
//
// # Format
//
// A file is written and read in one pass, so it can be a pipe. It begins with the line "chord snapshot 1\n", where 1
// is the version of this format. Frames follow. Integers of a fixed size are big-endian, and sizes are in bytes:
//
//	kind (1), length of the payload (4), payload, checksum (8)
//
// The checksum is the XXH64, with seed 0, of all bytes of the file before it. Each frame can therefore be verified
// before it is used, and frames cannot be lost, repeated, reordered or taken from another file. The checksums detect
// accidents, not forgery. These are the kinds of frame, in their order:
//
//	'H'  once: the [Header], as JSON; readers ignore unknown fields
//	'R'  any number of times: a batch of records, as one Zstandard frame, which states its content size above 1 KiB
//	'E'  once, at the very end: the [Totals], as JSON
//
// A JSON payload has at most 1 MiB, and a batch at most 256 MiB, before and after compression.
//
// A batch begins with its number of records, from 1 to
// 16,384, as a varint (unsigned LEB128). A string is its length as a varint, and then its bytes. Each record has these
// fields of node.Record:
//
//	bits (1)             1: Tombstone, 2: Manifest, 4: there is a Request
//	Form (1)
//	Expires (varint)     Unix milliseconds, or 0
//	Flags (varint)
//	Version (8 + 8)      Origin, then Time
//	Request (16 or 0)
//	History, Receipts, Key, Value (strings)
//
// The records are strictly ordered by ring position and then by key, so no key occurs twice. They are exactly what the
// owners stored, in the data format that the header names. That includes tombstones, the journals of committed
// transactions, and the other kinds of key in package keyspace.
package snapshot
