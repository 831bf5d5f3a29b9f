// Package chunk stores values that exceed a ring's value size limit. It splits a value into blocks of 256 KiB, stores
// each block under its own key, which contains the block's SHA-256 hash, and stores a manifest of the blocks under the
// user's key. The package runs in the client. Servers only mark a manifest as such (node.Record.Manifest), and return
// it to the write that replaces it (node.Result.Replaced).
//
// Every block belongs to one upload and every upload to one key. Blocks are therefore never shared, and the client that
// replaces a manifest can free its blocks. For the guarantees and limits, see
// https://github.com/chordkv/chord/blob/main/docs/decisions/0012-chunked-values.md.
//
// In an encrypted ring, a token that covers a key also covers the blocks of that key's value. Leftovers and Collect
// require access to all keys.
//
// Large collections are split into pages in a similar way. This package also reads and writes such a collection as a
// whole, and frees its pages.
package chunk
