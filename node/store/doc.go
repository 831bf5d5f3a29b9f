// Package store holds a server's records. [Memory] and [Pebble] implement kv.Store, and [Dir] manages the data
// directory that contains a Pebble store.
//
// Both stores order records by ring position and then by key, so a key range is contiguous unless it wraps around
// identifier 0. Both compute the same [EntryHash] sums, so replicas with different stores can compare digests.
//
// Both maintain a hash tree of these sums, so a digest reads records only from the two leaves at the ends of a key
// range. Pebble keeps its tree in memory, backed by a checkpoint and a journal on disk.
//
// # Durability
//
// With SyncAlways, Pebble's Apply and Drop return only after everything that their result depends on has been synced:
//
//   - They wait for their own commit. That also makes all earlier commits durable, because the write-ahead log is
//     sequential, and Pebble syncs each log file before it opens the next.
//   - They wait for any commit that they have observed. Reporting that a newer version is already stored is also a
//     durability promise, because the caller then stops sending the older one. The newer version may come from a commit
//     that is visible but not synced yet. The store therefore counts unsynced commits per lock stripe. If the count is
//     not zero, the call commits an empty log record and waits for it.
//
// A write compares versions and commits while it holds the key's stripe lock, and waits for the disk after releasing
// it. Of two concurrent writes to a key, the later one therefore sees the earlier one's commit, and the log has them in
// that order. An older version can never replace a newer one, even after a crash.
//
// Get does not wait. It can return a version whose Apply or Replace call is still waiting for the disk, and which a
// crash would roll back. Package node therefore waits for that call before it counts the version toward a quorum.
//
// # Full disks
//
// The store rejects writes when free space falls below a reserve for flushes and compactions (see PebbleOptions). If
// another program consumes the reserve, the store deletes a ballast file so that log writes in flight can finish. If
// that is not enough, those writes wait for space, because Pebble cannot continue after a failed log write. Reads keep
// working throughout.
package store
