// Package kv defines the types that all parts of the key-value store share: records and versions, operations and
// results, errors, ballots and promises, settings, and the interfaces that a server depends on ([Peers], [Runtime],
// [Store] and [Events]). Package node re-exports most of them under the same names.
//
// The package has no state, takes no locks and makes no RPCs. Start with [Op] and [Record]. [Ballot], [Member] and
// [Promise] describe which node owns a key range and which servers replicate it.
//
// In identifiers, "Process" means a server and "Node" means one of its virtual nodes. "Member" means a replica and
// "Group" means a replica set. "Arc" means a key range and "Place" means a position on the ring. Deed and Title are the
// former names of Promise and Ballot, and remain in some field and method names. Package ring lists the papers that are
// cited as [Zave] and [ToN].
package kv
