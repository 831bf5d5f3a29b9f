// Package reconcile synchronizes the records of a key range between this server and one peer. Elections, repairs and
// restores all use it. The caller decides when and in which direction to synchronize. Start with Comparison.Perform.
//
// # Invariants
//
//   - A comparison keeps no state on the peer and none on disk, so it can be interrupted and restarted at any time.
//   - A comparison is not a snapshot. The two stores are equal afterward only if nothing else has written to them,
//     which an election ensures through its promises.
//   - A comparison skips the records that either store has lost to corruption, and may still succeed. A caller that
//     relies on the result checks the source afterward; see replica.DamageGuard.
//   - Only hashes decide that records are equal. Recent writes merely suggest which keys account for a difference.
//   - Records are written through package replica, which checks the ballot Comparison.By. An owner therefore cannot
//     change a replica that has promised a newer ballot. The only exception is a restore, which runs before any ballot
//     exists.
//   - A record is copied with all its fields. If the expiry time were lost, the key would outlive its TTL on that
//     replica (mutant ExpiryLost).
//   - The caller may use the direction Level only between stores that are in sync under the same ballot, because
//     versions of different ballots do not show which write has won. See Election.merge in package owner.
//
// # Files
//
//	reconcile.go  finding the keys that differ, by comparing hashes
//	explain.go    finding them among recent writes, without reading records
//	dense.go      skipping the levels of the tree above a large hash tag
//	inflight.go   telling writes in flight from missed writes
//	transfer.go   comparing full lists, copying records, and pausing for clients
//	gaps.go       finding the parts of a range in which one server lacks most records
//	stream.go     sending such a part in bulk
//	pager.go      reading a list of entries page by page
//	progress.go   progress counters for status reports
//	restore.go    special cases for restoring a ring from backups
package reconcile
