// Package direct reads single keys straight from the tables of a Pebble database.
//
// Pebble builds an iterator for each level, and passes every block through its cache. For a key that is in no cache,
// that takes several times as long as the read itself. A [Reader] keeps the Bloom filter and the index of each table
// in memory, which is about two bytes for a small record. It then needs one read of one block, into a reused buffer.
//
// # Why a result is never outdated
//
// A Reader searches a list of tables, from the newest to the oldest, as Pebble would have done when the list was made.
// Tables never change, and compactions change no key. The list therefore has the current state of every key that
// nobody has changed since then, however old the list is. Get answers only for such keys, and learns of changes in two
// ways:
//
//   - [Reader.Committed] records the sequence number of a batch for each of its keys. Pebble flushes whole batches in
//     the order of these numbers. If a flush has produced number n before the tables were listed, the list thus has all
//     batches up to n. Get refuses a key with a later batch. A batch with a range deletion counts as a suspension.
//   - [Reader.Suspend] encloses every other change, such as an ingestion or an excision. It withdraws the list before
//     the change begins. The next list is made after a flush that has begun after the change has ended.
//
// The changes of earlier runs are in tables if Pebble has flushed all logs that it has replayed. Otherwise,
// [Reader.Opened] treats them like a suspension.
//
// The caller has two duties. It reports every change of a key with [Config.Prefix]. And it discards the result of a Get
// that has overlapped a commit of the same key, because a batch is visible before it is reported.
//
// # When Pebble must be asked
//
// Get returns [ErrUnsure] in any doubt: for a key that may have changed or lies under a range deletion, for an entry
// that is neither a plain value nor a deletion, for a block that is large, unreadable or fails its checksum, and for a
// table that has an unknown format, has been deleted or exceeds the budget. It never continues with an older table in
// those cases. Only Pebble's reads report errors, so corruption is handled in one place.
package direct
