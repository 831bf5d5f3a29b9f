// Package collection reads and changes hashes, lists, sets and sorted sets of any size. It knows nothing of commands.
//
// A collection is a list of items: of a hash the fields, each followed by its value; of a sorted set the members, in
// their order, each followed by its score. The value of a small one begins with a byte that says so, and has the items
// behind it, each behind its length. That of a large one is a head, and the items are in pages under other keys: see
// pages.go, and docs/decisions/0024-pages.md for why.
package collection
