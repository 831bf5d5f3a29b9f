// Package chunk stores values that exceed a ring's value size limit. It splits a value into blocks of 256 KiB and
// stores each block under its own key. A block's key contains the block's SHA-256 hash. The user's key holds a
// manifest, which describes the blocks.
//
// The client does the splitting and reassembly. Servers do only two things to support it: they store a flag that marks
// a value as a manifest (node.Record.Manifest), and they return the old manifest when a write replaces one
// (node.Result.Replaced).
//
// Every block belongs to one upload, and every upload belongs to one key. Blocks are therefore never shared, and the
// client that replaces a manifest can delete the old blocks. For the guarantees and limits, see
// https://github.com/chordkv/chord/blob/main/docs/decisions/0012-chunked-values.md.
//
// In an encrypted ring, a token that grants access to a key also grants access to the blocks of the key's value.
// [Leftovers] and [Collect] require access to all keys.
//
// A large collection (a hash, list, set, sorted set or stream) is split in a similar way, into parts called pages. This
// package can also read or write an entire large collection, and delete its pages.
package chunk
