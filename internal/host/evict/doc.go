// Package evict keeps Redis databases within a size bound by deleting their least useful keys. The settings are
// described in docs/eviction.md, and the thresholds in docs/internals/eviction.md.
//
// Each server enforces the part of a bound that corresponds to the key ranges it owns. A [Cache] has five parts:
//
//   - The index (index.go) holds the size and the recent use of every key of a bounded database in the local store. A
//     wrapper around the store (store.go) keeps it current. The index includes the keys that the server only
//     replicates, so a new owner can evict immediately after a failover.
//   - The budget (budget.go) reserves space for each write before the write starts (admit.go). Writes wait if eviction
//     has not freed enough space yet.
//   - The evictor (evict.go) deletes keys like any client does, on the condition that their versions have not changed.
//     It first removes expired keys, and the pages of expired collections (pages.go).
//   - The purger (memory.go) keeps caches and their tombstones within the limit of an in-memory store, or
//     within the free disk space (disk.go). It has the server purge the oldest tombstones early.
//   - The agreement (agree.go) enables eviction only for databases that the neighboring servers bound too. It also
//     learns their memory limits, so that a cache fits the smallest of them.
//
// A new policy needs a [Policy] in rule.go, which says what it may evict, and a case in index.score, which ranks the keys.
package evict
