// Package collection reads and modifies hashes, lists, sets and sorted sets of any size.
//
// A collection is a sequence of items. In a hash, the items are alternating fields and values. In a sorted set, they
// are alternating members and scores, in score order. The items of a stream have an internal encoding.
//
// A small collection is stored in a single value. A large collection is stored as a tree. The user's key holds the root
// of the tree, called the head, and the items are stored in pages under separate keys.
//
// The implementation is in internal/redis/collection. This package makes the exported names available to other modules.
package collection
