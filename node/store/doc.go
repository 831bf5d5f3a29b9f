// Package store holds a server's records. [Memory] and [Pebble] implement kv.Store, and [Dir] manages the data
// directory that contains a Pebble store.
//
// Both stores order records by ring position and then by key. The records of a key range are therefore contiguous,
// unless the range wraps around identifier 0. Both stores summarize a key range as the sum of its records' [EntryHash]
// values, so replicas with different stores can compare digests.
//
// Both stores also keep these sums in a hash tree, in which each leaf covers a small key range. To compute the digest
// of a key range, a store takes most of the sum from the tree. It reads records only for the two leaves that contain
// the ends of the range. Pebble keeps its tree in memory, backed by a checkpoint and a journal on disk.
//
// # Durability
//
// With SyncAlways, Pebble's Apply and Drop return only after everything that their result depends on has been synced:
//
//   - A call waits for its own commit. Syncing that commit also makes all earlier commits durable, because the
//     write-ahead log is sequential, and Pebble syncs each log file before it opens the next.
//   - A call waits for any commit that it has observed. Suppose that Apply reports that a newer version is already
//     stored. The caller then stops sending the older version, so the newer version must be durable. But the newer
//     version may be visible before it is synced. The store therefore counts unsynced commits per lock stripe (a group
//     of keys that share a lock). If the count for the key's stripe is not zero, the call commits an empty log record
//     and waits until that record is synced.
//
// A write compares versions and commits while it holds the lock for the key's stripe. It releases the lock before it
// waits for the disk. If two writes to a key are concurrent, the second write therefore sees the commit of the first,
// and the log records them in that order. An older version can never replace a newer version, even after a crash.
//
// Get does not wait for the disk. Get can return a version that an Apply or Replace call is still syncing, and a crash
// would roll that version back. Package node therefore waits for the Apply or Replace call to return before it counts
// the version toward a quorum.
//
// # Caching
//
// Pebble keeps the versions of many keys, and the records of recently used keys, in memory. A write needs only the old
// version, so neither a write nor VersionAt usually searches the database. The store clears both caches when it finds
// corruption or a commit fails, so they never hide a record's loss from repair.
//
// # Full disks
//
// The store rejects writes when free space falls below a reserve for flushes and compactions (see PebbleOptions). If
// another program consumes the reserve, the store deletes its ballast file, which exists only to hold space, so that
// log writes in flight can finish. If that is not enough, those writes wait for space, because Pebble cannot continue
// after a failed log write. Reads keep working throughout.
package store
