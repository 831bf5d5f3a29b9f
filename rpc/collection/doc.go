// Package collection reads and modifies hashes, lists, sets and sorted sets of any size.
//
// A collection is a sequence of items. A hash alternates fields and values, and a sorted set alternates members and
// scores, in score order. A small collection is stored in a single value. A large one is a tree: the value at the
// user's key is its head, and the items are in pages under other keys.
//
// The implementation is in internal/redis/collection. This package keeps its exported names available to other modules.
package collection
