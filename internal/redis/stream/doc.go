// Package stream stores a Redis stream, with its consumer groups, in a collection. It does not know about commands.
//
// A stream is a sorted map of records, so it is paged, copied, verified and freed like any other collection. The first
// byte of a record's key says what the record holds. In key order:
//
//	a | group                         last delivered ID, entries read
//	b | [group] | consumer            when the consumer was last seen and, if that differs, last active
//	c | [group] | ID                  a pending entry: delivery time, delivery count, consumer
//	d | [group] | [consumer] | ID     nothing; this is the index of pending entries by consumer
//	e | ID                            a full node, by the last ID that was added to it: its number of entries
//	f | ID                            an entry: [field] [value] ...
//	f | last ID | 0xff                the trailer: the counters of the stream, and the node that is being filled
//
// IDs in keys take 16 bytes, big-endian. Brackets mean a length prefix, and numbers in values are varints.
//
// The trailer is always the last record. An append therefore changes one leaf, like a push to a list, and a stream
// without entries is still a collection with one element.
//
// A node is a run of consecutive entries, by default up to 100. Nodes have no bearing on storage. They exist because
// approximate trimming in Redis removes whole nodes, and applications can observe that.
package stream
