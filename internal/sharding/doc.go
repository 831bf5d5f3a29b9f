// Package sharding implements chord.Service, whose documentation states the guarantees.
//
// A service is built from ordinary keys, so the servers know nothing about it:
//
//	NAME/table          assigns the shards to the members; changes only when a member joins or leaves
//	NAME/member/ID      a member's lease
//	NAME/{NAME/7}       the fence of shard 7: names the member that holds the shard
//	NAME/{NAME/7}/KEY   the application's keys in shard 7
//
// The table says who should own a shard, and the fence says who does. A handover writes only the fence, so contention
// for the table can delay a join, but leaves no shard without an owner. See docs/decisions/0035-sharded-services.md.
//
//   - service.go: routing a key to its owner, and the operations on the ring.
//   - table.go: following and changing the table.
//   - member.go: joining, staying alive and leaving.
//   - handover.go: claiming a shard, and the transactions of its owner.
package sharding
