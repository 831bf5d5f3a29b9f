// Package kv defines the types that all parts of the key-value store share: records and versions, operations and
// results, errors, ballots and promises, settings, and the interfaces that a server depends on ([Peers], [Runtime],
// [Store] and [Events]). Package node re-exports most of them under the same names.
//
// The package has no state, takes no locks and makes no RPCs. Start with [Op] and [Record]. [Ballot], [Member] and
// [Promise] describe which node owns a key range and which servers replicate it.
//
// In identifiers, a Process is a server, a Node is one of its virtual nodes, a Member is a replica, a Group is a
// replica set, an Arc is a key range, and a Place is a position on the ring. Deed and Title are the former names of
// Promise and Ballot, and remain in some field and method names. Package ring lists the papers that are cited as [Zave]
// and [ToN].
package kv
