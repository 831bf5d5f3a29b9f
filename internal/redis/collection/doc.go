// Package collection reads and modifies hashes, lists, sets, sorted sets and streams of any size. It does not know
// about Redis commands.
//
// A collection is a sequence of items. A hash alternates fields and values, and a sorted set alternates members and
// scores, in score order. A stream alternates the keys and values of records, in key order; package stream defines
// them.
//
// A small collection is one value: a marker byte followed by length-prefixed items. A large one is a B-tree. The value
// at the user's key is its head, and the items are in pages under other keys. pages.go describes how a change stays
// atomic, log.go and segments.go describe how a busy collection postpones the writing of pages, and
// docs/decisions/0024-pages.md gives the reasons for the design.
package collection
