// Package keyspace defines the kinds of stored keys, and which Redis database holds a key.
//
// A key that does not begin with [Reserved] is a user's key in database 0. The other keys continue after that prefix
// as follows. Sizes are in bytes, and 0 is a zero byte.
//
//	User     "db" 0 NUMBER 0 NAME                       a key in one of the databases 1 to 15
//	User     "db" 0 {TAG} NAME                          a key in one of the single-shard databases 16 to 31
//	Page     "page" 0 {TAG} collection(8) page(8)       some elements of a large collection
//	Block    "block" 0 key hash(20) upload(16) sum(32)  a part of a large value
//	Upload   "upload" 0 key hash(20)                    the uploads of a large value that are in progress
//	Journal  "journal" 0 {TAG}                          the writes of a transaction, until all of them are applied
//	Reply    "reply" 0 {TAG} ...                        a saved reply that is too large for a record's receipts
//	Access   "access." NAME                             the list of revoked tokens
//	Setting  "setting." NAME                            a ring-wide Redis parameter, the time of the last snapshot, or a list of peers
//	Conflict "conflict" 0 ...                           a value that has lost against a newer write; see package conflict
//
// The prefixes are part of the data format, so they never change. No other package spells one, except that package ring
// has a copy of [BlockPrefix]. Both packages import only the standard library, so that every other layer can use them.
package keyspace
