// Package watch tracks the key and prefix watches that clients have open on this server, and wakes them when a record
// is stored.
//
// It knows nothing about ownership. Start with Watches.
//
// # Invariants
//
//   - No wake-up is lost. A change wakes a sleeping watch, or else makes the watch's next Sleep report false. The
//     wake-up for a write that this server coordinates is deferred until that write ends.
//   - A watch uses bounded memory, however slow its client is. A key watch keeps only the newest change. A prefix watch
//     keeps one batch of keys, and reports an overflow so that its caller lists all keys again.
//   - Watch.Acknowledged vouches only for a record that a quorum has stored. A record that is only in the local store
//     may still be rolled back, so after any other change, the caller must read the key from a quorum.
//   - This package never calls a wake function. It returns those functions, and the caller calls them without the lock.
//
// # Files
//
//   - state_watch.go: the registry, sleeping and waking, and the buffer of a prefix watch.
//   - state_writes.go: how a key watch reports this server's own writes without a quorum read.
package watch
