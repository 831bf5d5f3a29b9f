// Package store holds a server's records. [Memory] and [Pebble] implement kv.Store, and [Dir] manages the data
// directory that contains a Pebble store.
//
// Both stores order records by ring position and then by key. The records of a key range are therefore contiguous,
// unless the range wraps around identifier 0. Both stores summarize a key range as the sum of its records' [EntryHash]
// values, so replicas with different stores can compare digests.
//
// Both stores also keep these sums in a hash tree, in which each leaf covers a small key range. To compute the digest
// of a key range, a store takes most of the sum from the tree. It reads records only for the two leaves that contain
// the ends of the range. Pebble keeps its tree in memory, backed by a checkpoint and a journal on disk. The
// newest part of that journal also tells which writes another replica has missed.
//
// # Versions
//
// A key has at most one record. Apply replaces that record only with a newer version, so replicas that have received
// the same records agree, regardless of order and duplicates. Only two methods can take a key back to an older state:
// Replace and Drop. Both are conditional on the exact stored version, so neither can undo a write that its caller has
// not seen.
//
// # Tombstones
//
// A delete is stored as a tombstone, which is a record with a version like any other. Expire turns an expired value
// into a tombstone with the same version, so replicas have equal digests whether or not they have run Expire yet.
//
// The store never removes a tombstone on its own, because it cannot know whether all replicas have the tombstone. If a
// tombstone were removed too early, repair would bring back the deleted value from a replica that missed the delete
// (mutant TombstoneEarly). The owner of the key decides when the removal is safe, and removes the tombstone with Drop.
//
// # Durability
//
// Promises (SetDeeds) and the replica's generation ID (SetBirth) are synced before the call returns, in every
// [SyncMode]. That sync also makes all earlier records durable. For records alone, the modes SyncInterval and SyncNever
// can lose the most recent writes in a crash.
//
// With SyncAlways, Apply, Replace and Drop return only after everything that their result depends on has been synced:
//
//   - A call waits for its own commits. With the last one, it syncs the write-ahead log. That sync also makes all
//     earlier commits durable, because the log is sequential, and Pebble syncs each log file before it opens the next.
//   - A call waits for any commit that it has observed. Suppose that Apply reports that a newer version is already
//     stored. The caller then stops sending the older version, so the newer version must be durable. But the newer
//     version may be visible before it is synced. The store therefore counts unsynced commits per lock stripe (a group
//     of keys that share a lock). If the count for the key's stripe is not zero, the call syncs the log even if it
//     has written nothing.
//
// A write compares versions and commits while it holds the lock for the key's stripe. It releases the lock before it
// waits for the disk. If two writes to a key are concurrent, the second write therefore sees the commit of the first,
// and the log records them in that order. An older version can never replace a newer version, even after a crash.
//
// Get does not wait for the disk. Get can return a version that an Apply or Replace call is still syncing, and a crash
// would roll that version back. Package node therefore waits for the Apply or Replace call to return before it counts
// the version toward a quorum (mutant ReadUnsynced). List, Digest and Tombstones do wait for the disk, because another
// server may discard its own copy of a record that they report.
//
// The hash tree's journal and the index of tombstones and expiry times are written in the same batch as the records,
// so they agree with the records after a crash.
//
// # Corruption
//
// Every record has a checksum. The store adds unreadable data to a list of lost key ranges before it omits that data
// from any result. Until repair has refilled such a range, Get fails for a key in the range that has no record.
// Reporting the key as absent could hide an acknowledged write.
//
// # Caching
//
// Pebble keeps the versions of many keys, and the records of recently used keys, in memory. A write needs only the old
// version, so neither a write nor VersionAt usually searches the database. The store clears both caches when it finds
// corruption or a commit fails, so they never hide a record's loss from repair.
//
// A store that is small when it opens loads all its versions. While they fit in memory, it also knows without a search
// that a key is new.
//
// # Capacity
//
// A write that is rejected for lack of space fails with kv.ErrStoreFull, and has stored nothing. Both stores accept
// deletes for longer than other writes, so that clients can free space. Memory's limit is a [Capacity].
//
// Pebble rejects writes when free space falls below a reserve for flushes and compactions (see PebbleOptions). If
// another program consumes the reserve, the store deletes its ballast file, which exists only to hold space, so that
// log writes in flight can finish. If that is not enough, those writes wait for space, because Pebble cannot continue
// after a failed log write. Reads keep working throughout.
//
// # Packages
//
// The parts under internal know nothing of Memory, Pebble or Dir:
//
//   - codec: the order of records, the version rules, and the encodings. Start here.
//   - hashtree: the hash tree, the recent writes, and the counts of keys by database.
//   - keycache: the cache of versions and records, with its policies for eviction and growth.
//   - diskfs: the file systems between Pebble and the disk, which handle full, slow and failing disks.
//   - pebblefile: everything that parses Pebble's private files: verification, rescue and direct reads.
//
// # Files
//
// Memory is in memory.go and memory_*.go. Pebble is in these files:
//
//   - pebble.go, options.go, metrics.go: opening, closing, settings and metrics.
//   - pebble_write.go, pebble_read.go, pebble_getter.go, pebble_snapshot.go: writes, syncs and reads.
//   - pebble_ingest.go, pebble_drop.go, pebble_fence.go: writing whole key ranges, and dropping records and ranges.
//   - yield*.go: yielding the CPU during such bulk work.
//   - pebble_promises.go: election state, and its use after a restore.
//   - pebble_tombstones.go, pebble_expiry.go: the index of tombstones and expiry times.
//   - pebble_tree.go, pebble_recount.go, pebble_postpone.go, pebble_census.go: storing and maintaining the summaries.
//   - pebble_cache.go: the sizes of the caches, which keys enter the key cache, and its consistency with the database.
//   - pebble_readahead.go: concurrent reads of uncached keys.
//   - pebble_scrub.go, pebble_lost.go: finding and recording corruption.
//   - pebble_salvage.go, pebble_excise.go: removing corrupt blocks.
//   - pebble_deleted.go: noticing deleted files, and stopping after a fatal error.
//   - pebble_sweep.go: returning disk space and memory.
//   - pebble_health.go: detecting a slow disk.
//   - pebble_compact.go: scheduling compactions, and slowing writes while they are behind.
//
// For both stores, internals.go has the comparison of replicas and the other methods that only this module calls.
//
// The data directory:
//
//   - dir.go: opening and locking the directory.
//   - identity.go, clock.go: its identity and its clock. A server's other files belong to internal/host/datadir.
//   - backup.go, restore.go, inspect.go: backups, restores, and checks of a closed store.
//   - rebuild.go: replacing a corrupt store with its readable records.
//   - format.go: raising and lowering the data format.
package store
